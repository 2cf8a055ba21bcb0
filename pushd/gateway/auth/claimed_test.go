package auth

import "testing"

func FuzzClaimedUser(f *testing.F) {
	const ann = "e30.eyJzdWIiOiJhbm4ifQ.wrong"
	f.Add(ann)
	f.Add("..")
	f.Fuzz(func(t *testing.T, token string) {
		got := ClaimedUser(token)
		if token == ann && got != "ann" || len(got) > 3*claimedBytesMax {
			t.Errorf("got %q", got)
		}
	})
}
