package converge

import "time"

// The nodes apply new settings in at most turns groups, turnLength apart.
const (
	firstTurn  = time.Second // lets the command that made the change finish first
	turns      = 10
	turnLength = 3 * time.Second
)

// Turn returns Config.Delay for a node that reaches the others.
func Turn(node string, others []string) time.Duration {
	before := 0
	for _, name := range others {
		if name < node {
			before++
		}
	}
	return firstTurn + time.Duration(before%turns)*turnLength
}
