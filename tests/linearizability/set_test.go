package main

import (
	"math/rand"
	"sort"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
)

// The state of a set is all of its members, in the order in which the partition returns them.
var setModel = porcupine.Model{
	Init: func() interface{} { return "" },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		members, op := strings.Fields(state.(string)), input.(Operation)
		if op.Read {
			return state == strings.Join(op.Found, " "), state
		}
		i := sort.SearchStrings(members, op.Value)
		has := i < len(members) && members[i] == op.Value
		if op.Outcome == done && !op.Applied {
			return has, state
		}
		more := append(append(append([]string{}, members[:i]...), op.Value), members[i:]...)
		return !has, strings.Join(more, " ")
	},
	DescribeOperation: func(input, _ interface{}) string { return describe(input.(Operation)) },
}

// The direct check of a set must agree with Porcupine on histories that are small enough for both.
func TestGrownAgreesWithPorcupine(t *testing.T) {
	random, verdicts := rand.New(rand.NewSource(1)), map[bool]int{}
	for round := 0; round < 20000; round++ {
		var history []Operation
		values := []string{"a", "b", "c"}
		for i := 0; i < 6; i++ {
			op := Operation{Client: i, Begin: int64(random.Intn(20)), Outcome: done, Read: i >= len(values)}
			op.End = op.Begin + int64(random.Intn(20))
			if !op.Read {
				op.Value, op.Outcome = values[i], []string{done, done, done, unknown, refused}[random.Intn(5)]
				op.Applied = op.Outcome == done
			}
			for _, value := range values {
				if op.Read && random.Intn(30) < int(op.Begin+op.End)/2+5 {
					op.Found = append(op.Found, value)
				}
			}
			history = append(history, op)
		}

		expected := porcupine.CheckOperations(setModel, possible(history))
		verdicts[expected]++
		if reason := grown(history, ""); (reason == "") != expected {
			t.Fatalf("%+v: %q", history, reason)
		}
	}
	if verdicts[true] < 200 || verdicts[false] < 200 {
		t.Fatal("too few histories of one kind:", verdicts)
	}
}
