package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// restoration is the progress of pushctl init --restore.
type restoration struct {
	Backup string `json:"backup"`          // manifest.id
	Drill  bool   `json:"drill,omitempty"` // the restored fleet does not replace the old one, even if the flag is not repeated
	Done   steps  `json:"done,omitempty"`
}

func (r *restoration) isOf(m *manifest) bool { return r != nil && r.Backup == m.id() }

// restoredDir has the old host's files from /etc/pushd.
func (h *host) restoredDir() string { return h.path("etc/pushd/restored") }

// beginRestoring keeps the node from being ready until endRestoring. The node must not be running yet.
func (h *host) beginRestoring() error {
	return errors.Join(h.mark(pushdapi.RestoringFile, ""), durable.SyncDir(h.nodeState()))
}

func (h *host) endRestoring() error {
	return errors.Join(os.RemoveAll(filepath.Join(h.nodeState(), pushdapi.RestoringFile)), durable.SyncDir(h.nodeState()))
}

func (m *manifest) id() string {
	return fmt.Sprint(m.Fleet.Backup.Cluster, " ", int64(m.Fleet.Backup.At))
}

// openBackup verifies the whole file of --restore, and sets h.backup if any of the restore is left to do.
func (h *host) openBackup(o *app.Options, c *cli.Context) (err error) {
	if !c.IsSet("restore") {
		for _, flag := range []string{"passphrase-file", "drill", "replace"} {
			if c.IsSet(flag) {
				return app.Usagef("--%s is for a restore: add --restore FILE", flag)
			}
		}
		if h.journal.restoring() {
			return errors.New("a restore has not finished: repeat it with --restore FILE")
		}
		return nil
	}
	for _, flag := range []string{"adopt", "domain", "fleet", "auth-jwt-keys", "auth-jwt-audience", "auth-jwt-issuer"} {
		if c.IsSet(flag) {
			return app.Usagef("--restore takes the fleet's settings from the backup: leave out --%s", flag)
		}
	}
	file := cmp.Or(c.String("passphrase-file"), h.passphraseFile())
	if !exists(file) {
		return fmt.Errorf("cannot find the passphrase in %s: give --passphrase-file with a copy of /etc/pushd/backup-passphrase from the host that took the backup", file)
	}
	h.passphrase, err = readPassphrase(file)
	if err != nil {
		return err
	}
	m, err := readArchive(c.String("restore"), h.passphrase, (*manifest).verify)
	if err != nil {
		return fmt.Errorf("cannot restore %s: %w; nothing was changed: use a complete backup and its passphrase", c.String("restore"), err)
	}
	switch {
	case m.WithoutCA:
		return errors.New("this backup is from a fleet that was not created with pushctl init, so nothing was changed: start new keepers and nodes, and run pushctl restore")
	case h.installed == nil || exists(h.identity(pushd).Path(identity.ReplacedFile)):
	case h.journal.Restore.isOf(m) && c.Bool("drill") && !h.journal.Restore.Drill && (h.journal.restoring() || !c.Bool("replace")):
		return errors.New("the restore of this backup has begun here without --drill, so it cannot become a drill: leave out --drill, or use another host")
	case h.journal.Restore.isOf(m) && h.journal.restoring():
		h.backup = m
		return nil
	case h.journal.Restore.isOf(m) && (!c.Bool("replace") || h.isRunning() || h.journal.Init != nil):
		if h.journal.Restore.Drill && !c.Bool("drill") && h.journal.Init == nil {
			return errors.New("this host runs a drill of this backup, so nothing was changed: for a real restore, " + replaceAdvice)
		}
		fmt.Fprintln(o.Err, "this backup was already restored here")
		return nil
	case c.Bool("replace"):
	case h.journal.restoring():
		return errors.New("the restore of another backup has not finished here, so nothing was changed: repeat the command with that file, or " + replaceAdvice)
	default:
		return errors.New("this host already belongs to a fleet, so nothing was changed: restore on a new host, or " + replaceAdvice)
	}
	h.backup = m
	return h.prepareRestore(o, c)
}

// prepareRestore checks that a new restore can begin, and then sets the host's old state aside, if it has any.
func (h *host) prepareRestore(o *app.Options, c *cli.Context) error {
	if err := pki.CheckTime(h.backup.Fleet.CA.Cert, o.Now()); err != nil && !c.IsSet("ca-cert") {
		return fmt.Errorf("the backup's CA %w: correct the clock, or add --ca-cert and --ca-key", err)
	}
	if h.isRunning() {
		return errRunning
	}
	if !c.Bool("drill") {
		if running := h.oldHostsRunning(c.Context); len(running) > 0 {
			hosts := table.Safe(app.List(running, "and"))
			return fmt.Errorf("the old fleet still runs on %s, so nothing was changed: run systemctl disable --now pushd keeper there, or add --drill to test the backup beside that fleet", hosts)
		}
	}
	if h.installed != nil {
		if err := h.markReplaced(); err != nil {
			return err
		}
	}
	return h.retireIfReplaced(c.Context, o)
}

// oldHostsRunning names the running hosts of the backup, or else one of this host's present fleet, which may be newer.
func (h *host) oldHostsRunning(ctx context.Context) []string {
	if running := identity.FormerRunning(ctx, h.backup.Fleet.Hosts, h.backup.Fleet.CA, nil); len(running) > 0 || h.installed == nil {
		return running
	}
	state, _ := h.identity(pushd).State() // damaged state is a reason to restore
	if address := firstResponding(ctx, state.Keepers); address != "" {
		return []string{address}
	}
	return nil
}

// foundFromBackup gives a new fleet the identity of the old one, and unpacks the old host's files.
func (h *host) foundFromBackup(f *keeperapi.Founding, drill bool, now time.Time) error {
	f.Settings, f.Former = h.backup.Fleet.Settings, h.backup.Fleet.Hosts
	h.region = cmp.Or(h.region, h.backup.Regions[""])
	if keys := h.backup.Files[filepath.Base(h.jwtKeysFile())]; keys != nil { // the operator may have edited them
		f.Settings.JWTKeys = string(keys)
	}
	if old := h.backup.Fleet.CA; old.Imported && (!f.CA.Imported || f.CA.Cert == old.Cert) {
		f.CA = old
	} else { // the lost hosts have the old key, which may also have been retired since the backup
		f.CA = pki.Succeed(old, f.CA, now)
	}
	dir := h.restoredDir()
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	for name, text := range h.backup.Files {
		if err := durable.WriteFile(filepath.Join(dir, filepath.Base(name)), text, 0o600); err != nil {
			return err
		}
	}
	drill = drill || h.journal.Restore.isOf(h.backup) && h.journal.Restore.Drill && h.journal.restoring()
	if f.Settings.Drill = drill; drill {
		f.Former = nil // the keepers would look for these hosts, and notify them
	}
	h.journal.Restore = &restoration{Backup: h.backup.id(), Drill: drill}
	return h.saveJournal()
}

// restore loads the backup into the host's programs.
func (h *host) restore(o *app.Options, c *cli.Context) error {
	if h.root != "" && !h.runs(keeper) {
		return app.Partial(fmt.Errorf("the restore has not finished: start these programs, and repeat this command:\n  %s\n  %s", h.startCommand(keeper), h.startCommand(pushd)))
	}
	r := h.journal.Restore
	// The keeper comes first, so that the node never runs without the fleet's settings.
	err := h.startAndAwait(c.Context, keeper, func() bool { return !exists(h.identity(keeper).Path(identity.SeedFile)) })
	if err == nil {
		err = h.once(&r.Done, stepKeepers, func() error { return h.restoreKeepers(c.Context, o) })
	}
	if err == nil && (h.backup.Revocations != "" || h.backup.LastValues != "") {
		err = h.restoreRevocations(c.Context, o)
	}
	var joins []string
	if err == nil && h.backup.HasStore {
		joins, err = h.restoreShards(c.Context, o, c.String("restore"))
	}
	if err == nil && !r.Drill {
		err = h.supersede(c.Context, o)
	}
	if err == nil && len(joins) > 0 {
		return missingShards(joins)
	}
	if err == nil {
		err = h.once(&r.Done, stepServe, h.endRestoring)
	}
	if err == nil && h.backup.HasStore {
		err = h.awaitStore(c.Context, o)
	}
	if err != nil {
		return fmt.Errorf("the restore has not finished: %w; correct that, and repeat this command", err)
	}
	fmt.Fprintf(o.Err, "restored the backup of %s; later messages and changes are missing\n", h.backup.Fleet.Backup.At.Go().UTC().Format(time.RFC3339))
	var tokens []string
	for _, t := range h.backup.Fleet.Tokens {
		tokens = append(tokens, t.Name)
	}
	if len(tokens) > 0 {
		fmt.Fprintln(o.Err, revivalWarning(tokens))
	}
	fmt.Fprintln(o.Err, "warning: the revocations, deletions and erasures since the backup were lost with the fleet, so your back end must repeat them")
	if r.Drill {
		fmt.Fprintln(o.Err, "this fleet is a drill: it sends no webhooks, orders no certificates and tests no public URLs; keep real clients away from it")
	} else { // the first gateway may be newer than the backup
		fmt.Fprintln(o.Err, "warning: no earlier join token works; if you use gateways, put the output of pushctl invite --gateway into your launch template, and replace them")
	}
	old, _ := configitem.ParseValues(h.backup.Files["pushd.toml"]) // pushctl backup has parsed it
	now, _ := h.readValues(pushd)
	fleet, _ := configitem.ParseValues([]byte(h.backup.Fleet.NodeSettings))
	maps.DeleteFunc(old, func(key string, _ any) bool {
		return now[key] != nil || fleet[key] != nil || key == "keeper" || key == "shard"
	})
	if len(old) > 0 {
		fmt.Fprintf(o.Err, "the old host also set %s: copy what you need from %s\n", strings.Join(slices.Sorted(maps.Keys(old)), ", "), h.restoredDir())
	}
	return nil
}

// revivalWarning names the API tokens that a restore makes valid.
func revivalWarning(tokens []string) string {
	return table.Safe("warning: these API tokens are valid again, so revoke any that you had revoked since: " + strings.Join(tokens, ", "))
}

// awaitStore returns when the node has noticed that the pause for the restore has ended.
func (h *host) awaitStore(ctx context.Context, o *app.Options) error {
	node := h.localNode(o)
	defer node.Close()
	return h.startAndAwait(ctx, pushd, func() bool {
		s, err := node.Stats(ctx)
		return err == nil && s.Inbox != nil && s.Inbox.Ready && !hasProblem(s, pushdapi.ProblemStoreUnavailable)
	})
}

// supersede makes the old fleet's nodes stop when they meet this fleet.
func (h *host) supersede(ctx context.Context, o *app.Options) error {
	f := h.localFleet(o)
	defer f.Close()
	_, err := f.ChangeStores(ctx, keeperapi.StoresChange{Supersede: true, Why: "pushctl init --restore"})
	return err
}

func (h *host) startAndAwait(ctx context.Context, program string, ready func() bool) error {
	if h.root == "" {
		if err := enable(ctx, program); err != nil {
			return err
		}
	}
	return await(ctx, program, ready)
}

func await(ctx context.Context, program string, ready func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	for !ready() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready (see its log)", program)
		case <-time.After(200 * time.Millisecond):
		}
	}
	return nil
}

// restoreKeepers uploads the configuration first, because the backup's values refer to it.
func (m *manifest) restoreKeepers(ctx context.Context, f *app.Fleet, request keeperapi.RestoreRequest) (*keeperapi.Answer, error) {
	for _, d := range m.Fleet.Documents {
		if request.DryRun {
			break
		}
		if _, err := f.PutDocument(ctx, keeperapi.DocumentRequest{Document: d}); err != nil {
			return nil, err
		}
	}
	request.Backup = m.Fleet.Backup
	request.WaitMS = keeperapi.WaitMaxMS
	answer, err := f.Restore(ctx, request)
	if err != nil {
		return nil, err
	}
	for _, r := range answer.SkippedItems {
		fmt.Fprintln(f.Err, table.Safe(r.Knob+" is not restored: "+r.Reason))
	}
	return answer, nil
}

func (h *host) restoreKeepers(ctx context.Context, o *app.Options) error {
	f, old := h.localFleet(o), &h.backup.Fleet
	defer f.Close()
	_, err := h.backup.restoreKeepers(ctx, f, keeperapi.RestoreRequest{Ask: keeperapi.Ask{Why: "pushctl init --restore"}, Gateways: old.Gateways})
	if err != nil {
		return err
	}
	for _, t := range old.Tokens {
		if t.Name == keeperapi.HostAdmin(h.Name) { // the new context's token has taken this name
			set := keeperapi.TokenSet{Name: fmt.Sprint("init-restored-r", old.Backup.Revision), Role: t.Role, Hash: t.Hash, Expires: t.Expires}
			_, err = f.SetToken(ctx, keeperapi.TokenRequest{TokenSet: set})
		}
	}
	return err
}
