package identity

import (
	"os"
	"testing"
)

func TestOnlyALostAddressIsReplaced(t *testing.T) {
	f := func(noted, configured, want string) {
		t.Helper()
		d := Dir(t.TempDir())
		for file, text := range map[string]string{stateFile: `{"keepers":["127.0.0.1:7410"]}`, ownAddressFile: noted} {
			if err := os.WriteFile(d.Path(file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := d.NoteOwnAddress(configured); err != nil {
			t.Fatal(err)
		}
		if got := d.CurrentAddress(configured); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f("203.0.113.7", "203.0.113.7", "127.0.0.1")
	f("127.0.0.2", "127.0.0.2", "127.0.0.2")       // only the route has changed
	f("", "203.0.113.7", "203.0.113.7")            // behind NAT
	f("203.0.113.7", "203.0.113.8", "203.0.113.8") // after readdress --force
	f("", "gw.example", "gw.example")
}
