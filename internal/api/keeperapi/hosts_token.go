package keeperapi

// HostsTokenName names the bearer of a HostsToken in logs and metrics. No API token can have this name.
const HostsTokenName = "(hosts)"

// HostsToken derives a token with the role read from the fleet secret. Every host of a fleet from pushctl init can
// compute it, and the rotation after a removal revokes it. It does not reveal the secret.
func HostsToken(secret string) string { return HashToken("pushfleet hosts token\x00" + secret) }
