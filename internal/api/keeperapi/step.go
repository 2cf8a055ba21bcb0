package keeperapi

import (
	"strconv"
	"strings"
)

// StepAll is the last step of a rollout: every node.
const StepAll = "all"

// StepSize returns how many of a number of nodes a step reaches. A share is
// rounded down, and is at least one node.
func StepSize(step string, of int) (n int, ok bool) {
	if step == StepAll {
		return of, true
	}
	share, isShare := strings.CutSuffix(step, "%")
	if !isShare {
		n, err := strconv.Atoi(step)
		return min(n, of), err == nil && n > 0 && n <= 1_000_000 && step[0] != '+'
	}
	hundredths, ok := readHundredths(share)
	if !ok || hundredths < 1 || hundredths > 100*100 {
		return 0, false
	}
	return min(max(of*hundredths/(100*100), 1), of), true
}

// readHundredths reads 5, 0.5 and 12.25 without rounding.
func readHundredths(s string) (int, bool) {
	whole, fraction, _ := strings.Cut(s, ".")
	if len(whole) < 1 || len(whole) > 3 || len(fraction) > 2 || strings.Trim(whole+fraction, "0123456789") != "" {
		return 0, false
	}
	n, err := strconv.Atoi(whole + (fraction + "00")[:2])
	return n, err == nil
}
