package keeperapi

import "testing"

func TestAddressesInUsualSpellings(t *testing.T) {
	for address, want := range map[string]string{"127.0.0.1:7410/": "http://127.0.0.1:7410", "HTTPS://gw-1/": "https://gw-1:7410"} {
		if network, _, base := Target(address); network != "tcp" || base != want {
			t.Errorf("%s: got %s %s, want %s", address, network, base, want)
		}
	}
}
