package app

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/text/hostname"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// defaultKeepers are the places where a keeper of this machine answers: of each
// user a daemon of its own, then the member inside a node.
func defaultKeepers(getenv func(string) string, uid int) (places []string) {
	inside := sockets(getenv, uid, "pushd")
	for i, dir := range sockets(getenv, uid, "keeper") {
		places = append(places, filepath.Join(dir, "keeper.sock"))
		if i < len(inside) {
			places = append(places, filepath.Join(inside[i], "keeper.sock"))
		}
	}
	return append(places, "127.0.0.1:"+keeperapi.Port)
}

// keepers says whom to ask and how.
type keepers struct {
	addrs     []string // nil: the default places
	ca        string   // PEM file; "" is the system's
	also      bool     // the system's too: the file is that of other keepers
	token     string
	tokenFile string // read when token is empty
}

// chooseKeepers takes each from the flags, then an explicit context, then the
// environment, then the current context.
func chooseKeepers(flags keepers, contextName string, getenv func(string) string, conf func() (*config, error)) (keepers, error) {
	k, where, err := credentials(flags, false, contextName, getenv, conf)
	if err == nil && where != "" && k.addrs == nil {
		err = Usagef("%s has no keepers: add keepers = [\"host:%s\"], or give --keeper", where, keeperapi.Port)
	}
	return k, err
}

// credentials is the same for whoever is asked, with the context that was looked
// at, "" for none. Elsewhere are those whom the current context does not name.
func credentials(k keepers, elsewhere bool, contextName string, getenv func(string) string, conf func() (*config, error)) (_ keepers, where string, err error) {
	fromEnv := keepers{addrs: SplitList(getenv("PUSHCTL_KEEPER")), ca: getenv("PUSHCTL_KEEPER_CA"), token: getenv("PUSHCTL_TOKEN")}
	if contextName == "" {
		k = k.or(fromEnv)
	}
	elsewhere = contextName == "" && (elsewhere || k.addrs != nil)
	name, set := contextName, nodeSet{}
	c, err := conf()
	if err == nil && name == "" {
		name = c.Current
	}
	if err == nil && name != "" {
		set, err = c.context(name)
	}
	if err != nil && elsewhere { // who is to be asked is clear without it
		return k, "", nil
	}
	if err != nil || name == "" {
		return k, "", err
	}
	if elsewhere {
		set.TokenFile = "" // a context's token is not for others
		k.also = k.ca == ""
	}
	return k.or(keepers{addrs: set.Keepers, ca: set.KeeperCA, tokenFile: set.TokenFile}).or(fromEnv), fmt.Sprintf("context %q in %s", name, c.path), nil
}

// or fills what is missing from another.
func (k keepers) or(other keepers) keepers {
	if len(k.addrs) == 0 {
		k.addrs = other.addrs
	}
	if k.ca == "" {
		k.ca = other.ca
	}
	if k.token == "" && k.tokenFile == "" {
		k.token, k.tokenFile = other.token, other.tokenFile
	}
	return k
}

// secret returns the token, read from its file if need be.
func (k keepers) secret() (string, error) {
	if k.token != "" || k.tokenFile == "" {
		return k.token, nil
	}
	token, err := textfile.ReadToken(textfile.ReadRaw, k.tokenFile)
	if err != nil {
		return "", fmt.Errorf("cannot read the token: %w: give another file with --token-file", err)
	}
	if token == "" {
		return "", fmt.Errorf("the token file %s is empty: an admin can create a token with pushctl keeper tokens add", k.tokenFile)
	}
	return token, nil
}

// findKeeper returns the first of the default places where somebody listens.
func findKeeper(ctx context.Context, places []string) (string, error) {
	failed := &unreachable{addrs: places, here: true}
	for _, p := range places {
		network, target, _ := keeperapi.Target(p)
		d := net.Dialer{Timeout: time.Second}
		conn, err := d.DialContext(ctx, network, target)
		if err == nil {
			conn.Close()
			return p, nil
		}
		// One that exists and is not ours to open says more than none.
		if errors.Is(err, fs.ErrPermission) {
			return "", &unreachable{addrs: []string{p}, error: err}
		}
		failed.error = err
	}
	return "", failed
}

// Fleet is what keepers are asked about, by one command.
type Fleet struct {
	*Options
	*keeperapi.Client
	Read keeperapi.Read
	Need keeperapi.Role // that the command takes
	name string         // of the command
	ca   string         // the only CA file that verifies the keepers, if any

	guessed bool // nobody named the keeper, which is in one of the default places
	repeats bool // a call of WithNode is in progress
}

// Fleet makes ready to ask the keepers that the flags name.
func (e *Env) Fleet(c *cli.Context) (*Fleet, error) {
	o, err := e.Rendering(c)
	if err != nil {
		return nil, err
	}
	g := givenBy(c)
	k, err := chooseKeepers(g.keepers, g.context, e.Getenv, e.config)
	if err != nil {
		return nil, err
	}
	f, err := o.fleet(c.Context, k)
	if err != nil {
		return nil, err
	}
	f.Read.Stale = c.Bool("stale")
	return f, nil
}

func (o *Options) fleet(ctx context.Context, k keepers) (*Fleet, error) {
	token, err := k.secret()
	if err != nil {
		return nil, err
	}
	tls, err := trust(k.ca, k.also)
	if err != nil {
		return nil, err
	}
	guessed := k.addrs == nil
	if guessed {
		addr, err := findKeeper(ctx, defaultKeepers(o.Getenv, os.Geteuid()))
		if err != nil {
			return nil, err
		}
		k.addrs = []string{addr}
	}
	var addrs []string
	for _, addr := range k.addrs {
		addrs = append(addrs, hostname.ToASCII(addr))
	}
	client := keeperapi.NewClient(addrs, keeperapi.ClientOptions{
		Timeout: o.Timeout, Token: token, TLS: tls, Who: o.who(), UserAgent: "pushctl"})
	f := &Fleet{Options: o, Client: client, guessed: guessed}
	if !k.also {
		f.ca = k.ca
	}
	return f, nil
}

// who is the person at the keyboard, for the audit: behind sudo the one who
// called it.
func (e *Env) who() string {
	user := e.Getenv("SUDO_USER")
	if user == "" {
		user = e.Getenv("USER")
	}
	switch {
	case user == "":
		return e.Hostname
	case e.Hostname == "":
		return user
	}
	return user + "@" + e.Hostname
}

// OnFleet is the action of a command that asks keepers: it checks the number
// of arguments, and says what to do about refusals. need is the role that the
// command takes.
func (e *Env) OnFleet(least, most int, need keeperapi.Role, f func(*Fleet, *cli.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := WantArgs(c, least, most); err != nil {
			return err
		}
		fl, err := e.Fleet(c)
		if u, ok := errors.AsType[*unreachable](err); ok {
			return Advise(u, unreachableHint(u))
		}
		if err != nil {
			return err
		}
		defer fl.Close()
		fl.Need, fl.name = need, Short(c.Command)
		if err := fl.checkRelease(c.Context); err != nil {
			return err
		}
		if fl.Read.Stale {
			fl.sayHowOld(c.Context)
		}
		err = f(fl, c)
		if err == nil {
			fl.followKeepers(c.Context)
		}
		return fl.Advised(c.Context, err)
	}
}

// checkRelease refuses keepers of a release before build.Oldest. If they do not respond, the command reports that.
func (f *Fleet) checkRelease(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pushdapi.ReleaseWait)
	defer cancel()
	s, err := f.Status(ctx)
	if err != nil {
		return nil
	}
	return build.Check("the keeper "+s.ID, s.Version)
}

// sayHowOld warns of what a keeper without a leader remembers: after a restart
// that may be nothing.
func (f *Fleet) sayHowOld(ctx context.Context) {
	if s, err := f.Status(ctx); err == nil && s.LeaderID == "" {
		fmt.Fprintf(f.Err, "the keepers have no leader: this data is from %s at revision %s, and may be out of date\n", table.Safe(s.ID), table.Rev(s.Revision))
	}
}

// trust returns how to check the keepers' certificates: by the PEM file, or by
// the system's roots if there is none; also asks for both.
func trust(caFile string, also bool) (*tls.Config, error) {
	if caFile == "" {
		return nil, nil
	}
	c, err := tlsfile.Client(caFile)
	if err != nil {
		return nil, fmt.Errorf("cannot load the keeper CA: %w: give another file with --keeper-ca", err)
	}
	if also {
		roots, err := x509.SystemCertPool()
		pem, rerr := textfile.ReadRaw(caFile)
		if err == nil && rerr == nil {
			roots.AppendCertsFromPEM(tlsfile.Tidy(pem))
			c.RootCAs = roots
		}
	}
	return c, nil
}
