package main

import (
	"fmt"
	"os"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

const checkTimeout = 2 * time.Minute // for one object's history

// possible converts the operations on one object to Porcupine's format. It omits those that carry no information:
// refused operations, failed reads, and writes of unknown outcome whose value was never observed. Such a write is
// indistinguishable from one that was never applied.
func possible(history []Operation) []porcupine.Operation {
	found := map[string]bool{}
	var end int64
	for _, op := range history {
		for _, value := range op.Found {
			found[value] = true
		}
		if op.End >= end {
			end = op.End + 1
		}
	}
	var operations []porcupine.Operation
	for _, op := range history {
		if op.Outcome == refused || op.Outcome == unknown && (op.Read || op.Value != "" && !found[op.Value]) {
			continue
		}
		if op.Outcome == unknown {
			op.End = end
		}
		operations = append(operations, porcupine.Operation{ClientId: op.Client, Input: op, Call: op.Begin, Return: op.End})
	}
	return operations
}

// linearizable returns a check that reports a violation in an object's history and writes a visualization to a file.
func linearizable(model porcupine.Model) func([]Operation, string) string {
	return func(history []Operation, picture string) string {
		operations := possible(history)
		switch porcupine.CheckOperationsTimeout(model, operations, checkTimeout) {
		case porcupine.Ok:
			return ""
		case porcupine.Unknown:
			return fmt.Sprintf("%d operations were too much for the checker", len(operations))
		}
		_, info := porcupine.CheckOperationsVerbose(model, operations, checkTimeout)
		if err := porcupine.VisualizePath(model, info, picture); err != nil {
			return fmt.Sprintf("not linearizable (no picture: %v)", err)
		}
		return "not linearizable: " + picture
	}
}

// grown checks a set to which each value is added once. Porcupine can take hours over the operations that a fault has
// delayed, whereas here their order is known: the reads sort by size, and each insertion precedes the first read that
// has its value. It remains to give each operation the earliest moment that this order allows.
func grown(history []Operation, _ string) string {
	var reads []porcupine.Operation
	absent := map[string]porcupine.Operation{}
	for _, each := range possible(history) {
		if op := each.Input.(Operation); op.Read {
			reads = append(reads, each)
		} else if _, twice := absent[op.Value]; twice || op.Outcome == done && !op.Applied {
			return fmt.Sprintf("not linearizable: %q was found before its insertion", op.Value)
		} else {
			absent[op.Value] = each
		}
	}
	members := func(i int) []string { return reads[i].Input.(Operation).Found }
	sort.Slice(reads, func(i, j int) bool {
		if len(members(i)) != len(members(j)) {
			return len(members(i)) < len(members(j))
		}
		return reads[i].Call < reads[j].Call
	})

	// place schedules operations that may have any order among themselves, but follow all earlier ones.
	var now int64
	place := func(group ...porcupine.Operation) bool {
		start := now
		for _, each := range group {
			if each.Return < start {
				return false
			}
			if each.Call > now {
				now = each.Call
			}
		}
		return true
	}

	present := map[string]bool{}
	for i, read := range reads {
		var added []porcupine.Operation
		for _, value := range members(i) {
			if write, ok := absent[value]; ok {
				added, present[value] = append(added, write), true
				delete(absent, value)
			} else if !present[value] {
				return fmt.Sprintf("not linearizable: %q was never inserted", value)
			}
		}
		if len(present) != len(members(i)) || !place(added...) || !place(read) {
			return fmt.Sprintf("not linearizable: the read at %d found %q", read.Call, members(i))
		}
	}

	for value, write := range absent {
		if write.Return < now {
			return fmt.Sprintf("not linearizable: a read lacks %q, which was inserted earlier", value)
		}
	}
	return ""
}

// counted checks that each read includes the increments acknowledged before it began, and at most those that had
// begun when it ended.
func counted(history []Operation, _ string) string {
	for _, read := range history {
		if !read.Read || read.Outcome != done {
			continue
		}
		least, most := 0, 0
		for _, op := range history {
			if op.Read || op.Outcome == refused {
				continue
			}
			if op.Outcome == done && op.End < read.Begin {
				least++
			}
			if op.Begin <= read.End {
				most++
			}
		}
		n, err := 0, error(nil)
		if len(read.Found) > 0 {
			n, err = strconv.Atoi(read.Found[0])
		}
		if err != nil || n < least || n > most {
			return fmt.Sprintf("client %d read %q at %d, not %d to %d", read.Client, read.Found, read.Begin, least, most)
		}
	}
	return ""
}

// check checks every object of a history and returns the violations. The names of visualizations begin with path.
func check(history []Operation, path string) []string {
	objects := map[string][]Operation{}
	for _, op := range history {
		name := op.Kind + "-" + op.Key
		objects[name] = append(objects[name], op)
	}
	names := make([]string, 0, len(objects))
	for name := range objects {
		names = append(names, name)
	}
	sort.Strings(names)
	var wrong []string
	for _, name := range names {
		kind, ok := kinds[objects[name][0].Kind]
		if !ok {
			wrong = append(wrong, name+": no checker for this kind")
		} else if reason := kind.check(objects[name], path+"-"+name+".html"); reason != "" {
			wrong = append(wrong, name+": "+reason)
		}
	}
	return append(wrong, empty(history)...)
}

// empty guards against a history in which nothing happens, because such a history proves nothing.
func empty(history []Operation) []string {
	counts := map[string]map[string]int{}
	for name := range kinds {
		counts[name] = map[string]int{}
	}
	for _, op := range history {
		what := "writes " + op.Outcome
		if op.Read {
			what = "reads " + op.Outcome
		} else if op.Outcome == done && !op.Applied {
			what = "writes not applied"
		}
		if counts[op.Kind] != nil {
			counts[op.Kind][what]++
		}
	}
	var wrong []string
	for _, name := range kindNames {
		fmt.Fprintf(os.Stderr, "%s: %s\n", name, strings.TrimPrefix(fmt.Sprint(counts[name]), "map"))
		if counts[name]["writes done"] == 0 || counts[name]["reads done"] == 0 {
			wrong = append(wrong, name+": nothing was written, or nothing read")
		}
	}
	return wrong
}
