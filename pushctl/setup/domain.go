package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	tomlfile "github.com/BurntSushi/toml"
	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/hostname"
	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

// localClients is pushd's default listener, which the watchdog and local tools can use without TLS.
const localClients = "127.0.0.1:7400"

func domainFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "domain", Usage: "serve HTTPS on port 443 for `NAMES`, separated by commas, with a certificate that renews itself; this accepts the CA's terms of service"},
		&cli.StringFlag{Name: "acme-email", Usage: "give the CA `ADDRESS` as your contact"},
		&cli.StringFlag{Name: "acme-directory", Usage: "order the certificate from the ACME server at `URL` (default: Let's Encrypt)"},
		&cli.StringFlag{Name: "acme-ca", Usage: "verify the ACME server with the CA certificates in `FILE` (default: the system's)"},
	}
}

// readDomain returns the document of the item "acme", or nil without --domain.
func readDomain(c *cli.Context) ([]byte, error) {
	if !c.IsSet("domain") {
		if slices.ContainsFunc([]string{"acme-email", "acme-directory", "acme-ca"}, c.IsSet) {
			return nil, app.Usagef("the --acme flags have no effect without a domain: add --domain NAME")
		}
		return nil, nil
	}
	wanted := configitem.ACMEConfig{Domains: domainsOf(c), Directory: letsEncrypt, Email: c.String("acme-email")}
	if c.IsSet("acme-directory") {
		wanted.Directory = c.String("acme-directory")
	}
	if c.IsSet("acme-ca") {
		roots, err := textfile.Read(c.String("acme-ca"))
		if err != nil {
			return nil, app.Usagef("--acme-ca: %w", err)
		}
		wanted.CA = string(roots)
	}
	text, err := tomlfile.Marshal(wanted)
	if err == nil {
		_, err = configitem.ParseACME(text)
	}
	if err != nil {
		return nil, app.Usagef("--domain: %w", err)
	}
	return text, nil
}

func domainsOf(c *cli.Context) (domains []string) {
	for _, name := range app.SplitList(c.String("domain")) {
		domains = append(domains, canonicalHost(name))
	}
	return domains
}

// canonicalHost returns a DNS name or an IP address as certificates spell it.
func canonicalHost(name string) string {
	return strings.TrimSuffix(strings.ToLower(hostname.ToASCII(name)), ".")
}

// addHTTPS makes settings serve clients and back ends on port 443. local has the values of pushd.toml.
func addHTTPS(values, local configitem.Values) {
	inForce := configitem.Values{}
	maps.Copy(inForce, local)
	maps.Copy(inForce, values)
	secure := inForce.List("listen_tls")
	if !slices.ContainsFunc(slices.Concat(secure, inForce.List("listen_proxy_tls")), func(a string) bool { return strings.HasSuffix(a, ":443") }) {
		values["listen_tls"] = append(secure, ":443")
	}
	values["api.on_client_port"] = true
}

// editSettings applies --adopt and --domain to the fleet's settings, and returns the items to set.
func (h *host) editSettings(values configitem.Values) (map[string][]byte, error) {
	local, err := h.readValues(pushd)
	if err != nil {
		return nil, err
	}
	items := map[string][]byte{}
	if h.adopting {
		shareSettings(values, local)
	}
	if h.acme != nil {
		addHTTPS(values, local)
		items[configitem.ACME] = h.acme
	}
	if len(values) > 0 {
		items[configitem.Settings] = values.TOML()
	}
	return items, nil
}

// seedItems leaves configuration items for the first keeper to set, and returns the item "settings".
func (h *host) seedItems(f *keeperapi.Founding) ([]byte, error) {
	values := configitem.Values{}
	if h.acme != nil && !h.adopting {
		values["listen"] = []string{localClients}
	}
	items, err := h.editSettings(values)
	if err == nil && h.adopting {
		err = h.adoptFleet(f, items)
	}
	if err != nil || len(items) == 0 {
		return nil, err
	}
	text, _ := json.Marshal(items) // bytes always encode
	return items[configitem.Settings], durable.WriteFile(h.identity(keeper).Path(identity.ItemsFile), text, 0o600)
}

// localFleet returns a client of this host's keeper, whose socket needs no token.
func (h *host) localFleet(o *app.Options) *app.Fleet {
	options := keeperapi.ClientOptions{Timeout: max(o.Timeout, enrollMax), UserAgent: "pushctl"}
	return &app.Fleet{Options: o, Client: keeperapi.NewClient([]string{h.keeperSocket()}, options)}
}

// configureFleet applies --adopt and --domain to a running fleet, and waits for the certificate.
func (h *host) configureFleet(ctx context.Context, o *app.Options) error {
	seeding := exists(h.identity(keeper).Path(identity.ItemsFile))
	if h.acme == nil && !h.adopting || h.root != "" && exists(h.pendingFile()) || seeding {
		return nil
	}
	f := h.localFleet(o)
	defer f.Close()
	changed, err := h.changeSettings(ctx, f)
	if err != nil || h.acme == nil {
		return err
	}
	s, err := f.Status(ctx)
	if err == nil && s.ACME != nil && (s.ACME.Error != "" || changed) {
		err = f.Rotate(ctx, keeperapi.RotateRequest{What: keeperapi.RotateCertificate})
	}
	if err == nil {
		_, err = f.AwaitCertificate(ctx)
	}
	return err
}

// changeSettings sets the items of editSettings together.
func (h *host) changeSettings(ctx context.Context, f *app.Fleet) (changed bool, err error) {
	values, _, err := f.Settings(ctx)
	if err != nil {
		return false, fmt.Errorf("cannot read the fleet's settings: %w; run this command on a host whose keeper is running", err)
	}
	items, err := h.editSettings(values)
	if err != nil || len(items) == 0 {
		return false, err
	}
	request := keeperapi.TxnRequest{Ask: keeperapi.Ask{Why: "pushctl init"}}
	for name, content := range items {
		info, err := f.PutDocument(ctx, keeperapi.DocumentRequest{Document: keeperapi.Document{Item: name, Content: content}})
		if err != nil {
			return false, err
		}
		request.Changes = append(request.Changes, keeperapi.Assign{Knob: keeperapi.ConfigPrefix + name, Scope: keeperapi.Fleet, Value: info.ID})
	}
	answer, err := f.Txn(ctx, request)
	return err == nil && answer.Changed > 0, err
}

// readValues reads a program's configuration file, which may be absent.
func (h *host) readValues(program string) (configitem.Values, error) {
	text, err := textfile.Read(h.config(program))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	values, err := configitem.ParseValues(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", h.config(program), err)
	}
	return values, nil
}
