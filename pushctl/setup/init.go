package setup

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// jwtKeysMax limits a file of public keys, in bytes.
const jwtKeysMax = 1 << 20

// Init creates a fleet.
func Init(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "init", Category: "fleet", Usage: "create a fleet, with this machine as its first host",
		UsageText: "pushctl init [--domain NAMES] [--name NAME] [--address HOST] …",
		Description: `This command creates the fleet's certificate authority (CA). It configures and starts a keeper (a control plane server) and a node with a message store. It also saves the fleet's address and admin credentials as a pushctl context for the current user. It then prints join tokens for two more hosts and for an operator's machine. Each token can be used once, and expires after an hour. If the command is interrupted, run it again.

With --domain, clients and back ends use HTTPS on port 443. The domain must already resolve to this host. On a running fleet, the flag adds names; earlier names stay until "pushctl domain remove". Repeating it with --adopt makes the listeners, CORS and presence settings in this host's file those of the fleet.

Without --auth-jwt-keys, it also creates a key for signing client tokens. The hosts get only the public key.

  pushctl init
  pushctl init --fleet prod --address gw-1.example
  pushctl init --auth-jwt-keys keys.json --auth-jwt-audience push
  pushctl init --ca-cert ca.pem --ca-key ca.key`,
		Flags: slices.Concat(domainFlags(), hostFlags(), app.CAFlags(), []cli.Flag{
			&cli.StringFlag{Name: "restore", Usage: "continue the fleet that pushctl backup saved in `FILE`"},
			passphraseFlag(),
			&cli.BoolFlag{Name: "drill", Usage: "with --restore: test the backup, without contacting the old fleet or its back ends"},
			&cli.StringFlag{Name: "fleet", Value: "fleet", Usage: "use `NAME` for the fleet and its contexts (default: fleet)"},
			&cli.StringFlag{Name: "auth-jwt-keys", Usage: "verify client tokens with the public keys in `FILE`, or at an https:// URL"},
			&cli.StringFlag{Name: "auth-jwt-audience", Usage: "require the \"aud\" claim of client tokens to be `NAME`"},
			&cli.StringFlag{Name: "auth-jwt-issuer", Usage: "require the \"iss\" claim of client tokens to be `NAME`"},
		}),
		Action: e.Here(0, 0, initFleet),
	}
}

// initResult is the only place where the first join tokens are shown.
type initResult struct {
	hostResult
	Context       *app.SavedContext `json:"context"`
	SigningKey    string            `json:"signing_key,omitempty"` // the file of the private key for client tokens
	HostTokens    []string          `json:"host_tokens"`
	OperatorToken string            `json:"operator_token"`
	Expires       time.Time         `json:"expires"`
	Domains       []string          `json:"domains,omitempty"`
	Snippet       []string          `json:"snippet,omitempty"` // shell commands that test the fleet
}

func (r *initResult) lines() []string {
	lines := r.hostResult.lines()
	if len(r.Domains) > 0 {
		lines = append(lines, "", "Clients and back ends use https://"+r.Domains[0]+".")
	}
	if r.Context != nil {
		lines = append(lines, "", contextLine(r.Context))
	}
	if r.SigningKey != "" {
		lines = append(lines, "Move "+r.SigningKey+" to your back end, which signs client tokens with it.")
	}
	lines = append(lines, r.joinLines()...)
	if len(r.Snippet) > 0 {
		lines = append(lines, "", "Try it:")
	}
	for _, command := range r.Snippet {
		lines = append(lines, "  "+command)
	}
	return lines
}

func (r *initResult) joinLines() []string {
	if len(r.HostTokens) < 2 {
		return []string{"", "For a join token, run pushctl invite."}
	}
	return []string{"", "On the second host:", "  pushctl join " + r.HostTokens[0] + regionFlag(r.region),
		"On the third host:", "  pushctl join " + r.HostTokens[1] + regionFlag(r.region),
		"On your own machine:", "  pushctl join " + r.OperatorToken, "", expiryLine("Each token", r.Expires) + " For more tokens, run pushctl invite."}
}

func contextLine(c *app.SavedContext) string {
	if c.Current {
		return fmt.Sprintf("Saved the context %s in %s, as the current context.", c.Name, c.Dir)
	}
	return fmt.Sprintf("Saved the context %s in %s. Use it with pushctl --context %[1]s.", c.Name, c.Dir)
}

func expiryLine(subject string, t time.Time) string {
	return subject + " can be used once, until " + t.Local().Format("2006-01-02 15:04:05 MST") + "."
}

func initFleet(o *app.Options, c *cli.Context) error {
	domains, err := readDomains(c)
	if err != nil {
		return err
	}
	old, err := openHost(c)
	if err != nil {
		return err
	}
	if err := o.PrepareContext(); err != nil {
		return err
	}
	if err := old.openBackup(o, c); err != nil {
		return err
	}
	h, err := newHost(o, c, onlyAddress)
	if err != nil {
		return err
	}
	h.domains, h.backup, h.passphrase = domains, old.backup, old.passphrase
	if h.installed == nil {
		err = h.found(o, c)
	} else if h.journal.Init == nil {
		warnOfFoundingFlags(o, c)
	}
	if err != nil {
		return err
	}
	return h.finishInit(o, c)
}

// warnOfFoundingFlags names the flags that cannot change an existing fleet.
func warnOfFoundingFlags(o *app.Options, c *cli.Context) {
	for _, flag := range []string{"fleet", "ca-cert", "auth-jwt-keys", "auth-jwt-audience", "auth-jwt-issuer"} {
		if c.IsSet(flag) {
			fmt.Fprintf(o.Err, "--%s has no effect, because the fleet already exists: see pushctl config and pushctl rotate\n", flag)
		}
	}
}

// found writes the files of a new fleet. Nothing uses them until the last one exists, so it can start over.
func (h *host) found(o *app.Options, c *cli.Context) error {
	if err := h.checkHTTPSPort(); err != nil {
		return err
	}
	f := &keeperapi.Founding{Secret: rand.Text()}
	signingKey, err := readSettings(c, &f.Settings)
	if err != nil {
		return err
	}
	if h.backup != nil {
		f.Settings.Name = h.backup.Fleet.Settings.Name
	}
	if f.CA, err = chooseCA(c, f.Settings.Name, o.Now()); err != nil {
		return err
	}
	if h.backup != nil {
		if err := h.foundFromBackup(f, c.Bool("drill"), o.Now()); err != nil {
			return err
		}
	}
	if err := h.makeKeys(rand.Text()); err != nil {
		return err
	}
	if h.backup != nil {
		if err := h.beginRestoring(); err != nil {
			return err
		}
	}
	admin, r := rand.Text(), &initResult{Expires: o.Now().Add(tokenLife)}
	f.Host, f.Settings.Founder, f.AdminHash = h.Applicant, h.Name, keeperapi.HashToken(admin)
	settings, err := h.seedItems(f)
	if err != nil {
		return err
	}
	enrolled, err := h.seed(f, r, o.Now())
	if err != nil {
		return err
	}
	enrolled.NodeSettings = string(settings)
	own, _ := readPassphrase(h.passphraseFile()) // a purge keeps it, and an operator may provide it
	enrolled.BackupPassphrase = cmp.Or(own, h.passphrase, rand.Text())
	if h.backup != nil {
		enrolled.NodeSettings, enrolled.HostSettings = h.backup.Fleet.NodeSettings, string(h.backup.Files["pushd.toml"])
	}
	if h.keepsAuth() || h.backup != nil {
		signingKey = ""
	}
	h.journal.Init = &pendingInit{AdminToken: admin, SigningKey: signingKey, Retired: f.CA.Retired, Result: *r}
	if err := h.saveJournal(); err != nil {
		return err
	}
	return h.install(enrolled)
}

// finishInit does the steps after the files are written. Each step can be repeated.
func (h *host) finishInit(o *app.Options, c *cli.Context) error {
	r, err := h.deliverPending(o)
	if err == nil && h.backup != nil {
		err = h.restore(o, c)
	}
	if err == nil && r.Context != nil && c.IsSet("restore") && !h.journal.Restore.Drill {
		err = o.SupersedeContext(c.Context, r.Context)
	}
	if err != nil {
		return err
	}
	started, err := h.resume(c.Context, o)
	if err != nil {
		return err
	}
	if err := h.configureFleet(c.Context, o); err != nil {
		return err
	}
	r.hostResult, r.Domains = *started, domainsOf(c)
	if err := h.scheduleBackups(c.Context, &r.hostResult); err != nil {
		return err
	}
	if c.IsSet("restore") {
		r.Start = nil // the programs already run
	} else {
		r.Snippet = h.snippet(o, c, r)
	}
	if err := o.Print(app.One(r, r.lines)); err != nil {
		return err
	}
	h.journal.Init = nil
	return h.saveJournal()
}

// seed makes the join tokens, leaves the fleet for the keeper to commit, and issues the host's certificates.
func (h *host) seed(f *keeperapi.Founding, r *initResult, now time.Time) (*keeperapi.Enrolled, error) {
	ca, err := pki.Parse(f.CA.Cert)
	if err != nil {
		return nil, err
	}
	b := keeperapi.Bundle{Revision: 1, Roots: f.CA.Cert, Keepers: []string{h.at(keeperapi.Port)}}
	invite := func(role keeperapi.Role) string {
		token, record := newToken(role, pki.Pin(ca[0]), b.Keepers, r.Expires)
		f.Invitations = append(f.Invitations, record)
		return token.String()
	}
	r.HostTokens, r.OperatorToken = []string{invite(""), invite("")}, invite(keeperapi.RoleAdmin)
	e := &keeperapi.Enrolled{Settings: f.Settings, Node: b, Keeper: &b}
	if e.Node.Cert, err = pki.Issue(f.CA, h.Applicant, keeperapi.PartNode, now); err != nil {
		return nil, err
	}
	if e.Keeper.Cert, err = pki.Issue(f.CA, h.Applicant, keeperapi.PartKeeper, now); err != nil {
		return nil, err
	}
	text, err := json.Marshal(f)
	if err != nil {
		return nil, err
	}
	return e, durable.WriteFile(h.identity(keeper).Path(identity.SeedFile), text, 0o600)
}

func chooseCA(c *cli.Context, fleet string, now time.Time) (keeperapi.CA, error) {
	cert, key, err := app.ReadCA(c)
	switch {
	case err != nil:
		return keeperapi.CA{}, err
	case cert == "":
		return pki.NewCA(fleet, now)
	}
	return pki.ImportCA(cert, key, now)
}

var (
	fleetName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$`)
	printable = regexp.MustCompile(`^[ -~]*$`)
	// Private keys would be copied to every host. d and k are the secret members of a JSON Web Key.
	privateKey = regexp.MustCompile(`PRIVATE KEY|"[dk]"\s*:`)
)

// readSettings fills s from the flags. If they name no keys for client tokens, it makes a pair and returns the private key.
func readSettings(c *cli.Context, s *keeperapi.FleetSettings) (private string, err error) {
	s.Name, s.JWTAudience, s.JWTIssuer = c.String("fleet"), c.String("auth-jwt-audience"), c.String("auth-jwt-issuer")
	if !fleetName.MatchString(s.Name) {
		return "", app.Usagef("--fleet %q: use up to 63 characters (letters, digits, underscores or hyphens)", s.Name)
	}
	for _, flag := range []string{"auth-jwt-audience", "auth-jwt-issuer"} {
		if !printable.MatchString(c.String(flag)) {
			return "", app.Usagef("--%s: use printable ASCII characters", flag)
		}
	}
	switch keys := c.String("auth-jwt-keys"); {
	case strings.HasPrefix(keys, "https://") && printable.MatchString(keys):
		s.JWTKeysURL = keys
	case keys != "":
		text, err := textfile.Read(keys)
		if err != nil {
			return "", fmt.Errorf("--auth-jwt-keys: %w: give a file or an https:// URL", err)
		}
		if block, _ := pem.Decode(text); len(text) > jwtKeysMax || privateKey.Match(text) || block == nil && !json.Valid(text) {
			return "", app.Usagef("--auth-jwt-keys: %s must hold only public keys, as PEM or a JSON Web Key Set of at most 1 MiB", keys)
		}
		s.JWTKeys = string(text)
	default:
		if private, err = pki.NewKey(); err != nil {
			return "", err
		}
		public, err := pki.PublicKey(private)
		s.JWTKeys = string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))
		return private, err
	}
	return "", nil
}

// onlyAddress returns the machine's IPv4 address, or else its IPv6 address, if there is exactly one.
func onlyAddress() (string, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return "", err
	}
	var v4, v6 []string
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && n.IP.To4() != nil {
			v4 = append(v4, n.IP.String())
		} else if ok && n.IP.IsGlobalUnicast() {
			v6 = append(v6, n.IP.String())
		}
	}
	if len(v4) == 0 {
		v4 = v6
	}
	switch len(v4) {
	case 0:
		return "", errors.New("this machine has no address that other hosts could reach: give --address HOST")
	case 1:
		return v4[0], nil
	}
	return "", app.Usagef("this machine has several addresses: choose the address that other hosts should use, with --address %s", app.List(v4, "or"))
}
