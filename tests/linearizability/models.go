package main

import (
	"fmt"
	"strings"

	"github.com/anishathalye/porcupine"
)

// A write of unknown outcome is checked without its response. It takes effect between its start and the end of the
// history. Writes whose value was never observed are removed beforehand (see possible), so a remaining write took
// effect wherever it could.

// The state of a register is its value, or "" if there is no row. Every write has a unique value and names the value
// that it replaces.
var registerModel = porcupine.Model{
	Init: func() interface{} { return "" },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		value, op := state.(string), input.(Operation)
		holds := value == op.Expected
		switch {
		case op.Read:
			return value == strings.Join(op.Found, " "), value
		case op.Outcome == unknown && op.Value == "": // the effect of a DELETE is unobservable, and it may have come too late
			if holds {
				return true, ""
			}
			return true, value
		case op.Outcome == unknown || op.Applied:
			return holds, op.Value
		}
		return !holds && value == strings.Join(op.Found, " "), value
	},
	DescribeOperation: func(input, _ interface{}) string { return describe(input.(Operation)) },
}

func describe(op Operation) string {
	found := strings.Join(op.Found, " ")
	switch {
	case op.Read:
		return fmt.Sprintf("read: %q", found)
	case op.Outcome == unknown:
		return fmt.Sprintf("%q to %q: unknown (%s)", op.Expected, op.Value, op.Error)
	case op.Applied:
		return fmt.Sprintf("%q to %q", op.Expected, op.Value)
	}
	return fmt.Sprintf("%q to %q: not applied, is %q", op.Expected, op.Value, found)
}
