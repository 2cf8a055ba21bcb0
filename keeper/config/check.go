package config

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

const (
	membersMax   = 32 // store's bound on founding members and addresses to join
	heartbeatMin = 5 * time.Millisecond
	waitMax      = time.Minute // more would leave a fleet without a leader for minutes
)

// Check returns everything that is wrong with the configuration. It reads the
// TLS files, so that a bad one is found before the start.
func (c *Config) Check(readFile func(string) ([]byte, error)) settings.Problems {
	return c.Collect(func(add settings.Adder) {
		c.checkSelf(add)
		ports := settings.NewPorts(add)
		c.checkAPI(add, ports)
		c.checkRaft(add, ports)
		c.checkTLS(add, readFile)
		c.checkCluster(add)
	})
}

func (c *Config) checkSelf(add settings.Adder) {
	settings.CheckName(add, "id", c.ID)
	settings.CheckPath(add, "state_dir", c.StateDir)
	if c.Socket != "" {
		settings.CheckSocket(add, "socket", c.Socket)
	}
}

func (c *Config) checkAPI(add settings.Adder, ports *settings.Ports) {
	if len(c.API) == 0 && c.Socket == "" {
		add("api.listen", "the keeper has no API address and no socket, so it would be unreachable: add --api 127.0.0.1:7410")
	}
	for i, text := range c.API {
		a, ok := ports.Take("api.listen", text)
		if !ok {
			continue
		}
		if !a.Addr().IsLoopback() && c.APITLS == (APITLS{}) {
			add("api.listen", "%s can be reached from other machines, so tokens would be sent unencrypted: set --api-tls-cert and --api-tls-key, or listen on 127.0.0.1", text)
		}
		if i == 0 && c.APIAdvertise == "" {
			settings.CheckReachable(add, "api.listen", a, "nodes", "--api-advertise")
		}
	}
	settings.CheckHostPort(add, "api.advertise", c.APIAdvertise)
}

func (c *Config) checkRaft(add settings.Adder, ports *settings.Ports) {
	a, ok := ports.Take("raft.listen", c.Raft)
	if ok && !a.Addr().IsLoopback() && !c.raftTLS() {
		add("raft.listen", "%s can be reached from other machines, so any of them could join the cluster: set --raft-tls-ca, --raft-tls-cert and --raft-tls-key, or listen on 127.0.0.1 when all keepers are on this machine", c.Raft)
	}
	if ok && c.RaftAdvertise == "" {
		settings.CheckReachable(add, "raft.listen", a, "the other keepers", "--raft-advertise")
	}
	settings.CheckHostPort(add, "raft.advertise", c.RaftAdvertise)
	if c.Heartbeat < heartbeatMin || c.Heartbeat > waitMax {
		add("raft.heartbeat", "%s is outside the range %s to %s", c.Heartbeat, heartbeatMin, waitMax)
	}
	if c.Election < c.Heartbeat || c.Election > waitMax {
		add("raft.election", "%s is outside the range from the heartbeat timeout (%s) to %s", c.Election, c.Heartbeat, waitMax)
	}
}

func (c *Config) raftTLS() bool {
	return c.RaftTLS.CA != "" || c.RaftTLS.Cert != "" || c.RaftTLS.Key != ""
}

func (c *Config) checkTLS(add settings.Adder, readFile func(string) ([]byte, error)) {
	if c.APITLS != (APITLS{}) {
		settings.CheckPair(add, "api.tls_cert", c.APITLS.Cert, c.APITLS.Key, readFile)
	}
	switch {
	case !c.raftTLS():
		if c.RaftTLS.Name != "" {
			add("raft.tls_name", "there are no certificates to check for the name %q: also set --raft-tls-ca, --raft-tls-cert and --raft-tls-key", c.RaftTLS.Name)
		}
		return
	case c.RaftTLS.CA == "":
		add("raft.tls_ca", "no CA is configured: also set --raft-tls-ca")
	default:
		if err := checkCA(c.RaftTLS.CA, readFile); err != nil {
			add("raft.tls_ca", "%s", err)
		}
	}
	settings.CheckPair(add, "raft.tls_cert", c.RaftTLS.Cert, c.RaftTLS.Key, readFile)
}

func checkCA(file string, readFile func(string) ([]byte, error)) error {
	pem, err := readFile(file)
	if err != nil {
		return err
	}
	_, err = tlsfile.Roots(file, pem)
	return err
}

func (c *Config) checkCluster(add settings.Adder) {
	if c.BootstrapExpect < 0 || c.BootstrapExpect > membersMax {
		add("bootstrap_expect", "%d is outside the range 0 to %d; a typical cluster has three or five keepers", c.BootstrapExpect, membersMax)
	}
	if len(c.Join) > membersMax {
		add("join", "%d addresses exceed the limit of %d: list only a few of the cluster's keepers", len(c.Join), membersMax)
	}
	for _, a := range c.Join {
		settings.CheckHostPort(add, "join", a)
	}
	if c.Elastic && len(c.Join) == 0 {
		add("elastic", "a keeper needs the addresses of other keepers to request admission: add --join")
	}
	self := c.raftAddress()
	founders := append(slices.Clone(c.Join), self)
	slices.Sort(founders)
	if n := len(slices.Compact(founders)); c.Expect() > 1 && n != c.BootstrapExpect {
		add("bootstrap_expect", "%d keepers are expected to form the cluster, but --join and this keeper's own address (%s) name %d: give all keepers the same list of exactly %d, or omit --bootstrap-expect to join an existing cluster",
			c.BootstrapExpect, self, n, c.BootstrapExpect)
	}
}
