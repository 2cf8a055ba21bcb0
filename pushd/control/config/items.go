package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
)

// WithOwnApps returns the applications of the configuration, followed by the other names.
func (c *Config) WithOwnApps(names []string) []string {
	own := c.AppNames()
	others := slices.Compact(slices.Sorted(slices.Values(names)))
	return append(own, slices.DeleteFunc(others, func(name string) bool { return slices.Contains(own, name) })...)
}

// MissingItemProblem returns nil unless a required item is missing.
func (c *Config) MissingItemProblem(items *distributed.Items) *pushdapi.Problem {
	missing := items.Missing()
	if len(missing) == 0 {
		return nil
	}
	action := "run pushctl config set " + missing[0] + " FILE"
	acme, _ := items.After(configitem.ACME, nil)
	ordered := acme != nil && missing[0] == configitem.Certificates
	if ordered {
		action = "wait until they have obtained a certificate, or see pushctl domain list"
	}
	// A fleet that is adding TLS must stay ready for its present clients, and a load balancer must let the CA through.
	usable := !slices.Contains(c.Keeper.Require, missing[0]) && (ordered || c.ServesPlaintext())
	return &pushdapi.Problem{Code: pushdapi.ProblemConfigMissing, NotReady: !usable,
		Message: fmt.Sprintf("the node has not received %s from the keepers: %s", strings.Join(missing, " and "), action)}
}
