package lockout

import (
	"testing"
	"time"
)

// BenchmarkLogin measures what the log adds to a login, including its reports, at 30 logins a second. Up to that rate,
// every user is in the sample.
func BenchmarkLogin(b *testing.B) {
	var l Log
	for i := 0; b.Loop(); i++ {
		l.Add("shop", Attempt{User: hash(i)})
		if i%30 == 0 {
			l.Report(time.Duration(i/30) * time.Second)
		}
	}
}
