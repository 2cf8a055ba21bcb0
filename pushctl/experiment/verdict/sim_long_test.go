//go:build long

package verdict

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestFalseAlarmRateOfManyExperiments(t *testing.T) {
	testsize.Set(t, simulated, 10_000)
	TestEarlyStoppingKeepsTheFalseAlarmRate(t)
}
