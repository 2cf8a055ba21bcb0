package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func domainFlags() []cli.Flag {
	domain := &cli.StringFlag{Name: "domain", Usage: "serve HTTPS on port 443 for `NAMES`, separated by commas, with certificates that renew themselves; this accepts the CA's terms of service"}
	return append([]cli.Flag{domain}, app.IssuerFlags("Let's Encrypt")...)
}

// readDomains returns nil without --domain.
func readDomains(c *cli.Context) (configitem.Domains, error) {
	issuer, err := app.ReadIssuer(c)
	if err != nil {
		return nil, err
	}
	if !c.IsSet("domain") {
		if issuer != (keeperapi.Issuer{}) {
			return nil, app.Usagef("the --acme flags have no effect without a domain: add --domain NAME")
		}
		return nil, nil
	}
	issuer.Directory = cmp.Or(issuer.Directory, configitem.LetsEncrypt)
	var domains configitem.Domains
	for _, name := range domainsOf(c) {
		domains = append(domains, configitem.Domain{Name: name, Issuer: issuer})
	}
	_, err = configitem.ParseACME(domains.TOML())
	if err != nil {
		return nil, app.Usagef("--domain: %w", err)
	}
	return domains, nil
}

func domainsOf(c *cli.Context) []string { return app.DomainNames(c.String("domain")) }

// checkHTTPSPort refuses to found a fleet whose domain another program would answer.
func (h *host) checkHTTPSPort() error {
	if h.domains == nil || h.adopting { // an adopted node may get the port from systemd
		return nil
	}
	l, err := net.Listen("tcp", ":443")
	if errors.Is(err, syscall.EADDRINUSE) {
		return errors.New("another program uses port 443, which --domain needs: stop it (ss -ltnp shows it), or leave out --domain")
	}
	if err != nil { // pushd may have a right that this user lacks
		return nil
	}
	return l.Close()
}

// seedItems leaves configuration items for the first keeper to set, and returns the item "settings".
func (h *host) seedItems(f *keeperapi.Founding) ([]byte, error) {
	local, err := h.readValues(pushd)
	if err != nil {
		return nil, err
	}
	values, items := configitem.Values{}, map[string][]byte{}
	if h.adopting {
		shareSettings(values, local)
	} else if h.domains != nil {
		values.ClosePlainHTTP()
	}
	if h.domains != nil {
		values.AddHTTPS(local)
		items[configitem.ACME] = h.domains.TOML()
	}
	if len(values) > 0 {
		items[configitem.Settings] = values.TOML()
	}
	if h.adopting {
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

// configureFleet applies --adopt and --domain to a running fleet, and waits for the certificates.
func (h *host) configureFleet(ctx context.Context, o *app.Options) error {
	seed, err := os.ReadFile(h.identity(keeper).Path(identity.ItemsFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	founding := h.root != "" && h.journal.Init != nil
	if seed != nil || founding && (h.domains == nil || !h.runs(keeper)) {
		return h.checkSeededDomains(seed)
	}
	f := h.localFleet(o)
	defer f.Close()
	if h.adopting {
		if err := h.adoptSettings(ctx, f); err != nil {
			return err
		}
	}
	if h.domains == nil {
		if exists(h.keeperSocket()) {
			warnOfFailedDomains(ctx, f)
		}
		return nil
	}
	return h.addDomains(ctx, f)
}

// checkSeededDomains refuses a domain that the first keeper will not record when it starts.
func (h *host) checkSeededDomains(seed []byte) error {
	var items map[string][]byte
	_ = json.Unmarshal(seed, &items) // a missing or damaged seed records no domain
	seeded, _ := configitem.ParseACME(items[configitem.ACME])
	wanted, _ := configitem.ParseACME(h.domains.TOML()) // readDomains has checked them
	for _, d := range wanted {
		if !slices.Contains(seeded, d) {
			return fmt.Errorf("%s was not recorded, because the fleet was created with other domain flags and has not started yet. "+
				"Start these programs, and repeat this command; an earlier name stays until you run pushctl domain remove NAME:\n  %s\n  %s",
				d.Name, h.startCommand(keeper), h.startCommand(pushd))
		}
	}
	return nil
}

// adoptSettings adds the keys of this host's file to the item "settings".
func (h *host) adoptSettings(ctx context.Context, f *app.Fleet) error {
	values, _, err := f.Settings(ctx, keeperapi.Fleet)
	if err != nil {
		return fmt.Errorf("cannot read the fleet's settings: %w; run this command on a host whose keeper is running", err)
	}
	local, err := h.readValues(pushd)
	if err != nil {
		return err
	}
	shareSettings(values, local)
	if len(values) == 0 {
		return nil
	}
	info, err := f.PutDocument(ctx, keeperapi.DocumentRequest{Document: keeperapi.Document{Item: configitem.Settings, Content: values.TOML()}})
	if err != nil {
		return err
	}
	change := keeperapi.Assign{Knob: keeperapi.ConfigPrefix + configitem.Settings, Scope: keeperapi.Fleet, Value: info.ID}
	r := keeperapi.TxnRequest{Txn: keeperapi.Txn{Changes: []keeperapi.Assign{change}}, Ask: keeperapi.Ask{Why: "pushctl init"}}
	_, err = app.AskWithNode(ctx, f, func() (*keeperapi.Answer, error) { return f.Txn(ctx, r) })
	return err
}

// addDomains leaves a name recorded if its order fails, so that a new fleet gets its certificate once the cause is gone.
func (h *host) addDomains(ctx context.Context, f *app.Fleet) error {
	local, err := h.readValues(pushd)
	if err != nil {
		return err
	}
	maps.DeleteFunc(local, func(key string, _ any) bool { return key != "listen_tls" && key != "listen_proxy_tls" })
	r := keeperapi.DomainsRequest{Issuer: h.domains[0].Issuer, Local: string(local.TOML()), Ask: keeperapi.Ask{Why: "pushctl init", DryRun: true}}
	for _, d := range h.domains {
		r.Add = append(r.Add, d.Name)
	}
	answer, err := f.EditDomains(ctx, r)
	if err != nil {
		return fmt.Errorf("cannot add the domain through this host's keeper: %w", err)
	}
	if len(answer.Knobs) > 0 {
		fmt.Fprintln(f.Err, strings.Join(table.DomainChanges(answer), "\n"))
	}
	f.PrintWarnings(answer.Warnings)
	r.DryRun = false
	_, err = f.EditDomains(ctx, r)
	if err == nil {
		_, err = f.AwaitCertificates(ctx, r.Add...)
	}
	if _, refused := errors.AsType[*app.OrderError](err); refused {
		return fmt.Errorf("%w; the keepers keep trying, and repeating this command tries at once; to give a name up, run pushctl domain remove NAME", err)
	}
	return err
}

// warnOfFailedDomains tells an operator who has left out --domain that this removes no domain.
func warnOfFailedDomains(ctx context.Context, f *app.Fleet) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := f.Status(ctx)
	if err != nil { // the warning is not worth a failure
		return
	}
	for _, d := range app.DomainsOf(s.ACME) {
		if d.Expires == 0 {
			fmt.Fprintf(f.Err, "warning: %[1]s has no certificate, and leaving out --domain does not unset it: to give it up, run pushctl domain remove %[1]s\n", table.Safe(d.Name))
		}
	}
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
