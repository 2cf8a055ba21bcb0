package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/setaside"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Recover continues a fleet from its last host with a keeper.
func Recover(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "recover", Category: "fleet", Usage: "continue from this host after the other two are lost",
		UsageText: "pushctl recover [--root DIR]",
		Description: `Run this command as root on the last host with a keeper, and only if the others are permanently lost. It refuses while one of them responds, but it cannot tell a lost host from a network failure. It restarts this host's services with one keeper and one store replica, removes the lost hosts, and says what may be missing. The old replica is kept. If the command is interrupted, run it again.

  pushctl recover`,
		Flags:  []cli.Flag{&cli.StringFlag{Name: "root", Usage: "change the files under `DIR`, and print the start commands instead of using systemd"}},
		Action: e.Here(0, 0, recoverFleet),
	}
}

// recovery is the progress of pushctl recover.
type recovery struct {
	Lost []string `json:"lost"` // addresses of keepers
	Dir  string   `json:"dir"`  // in the node's state directory; has inbox and store.backup
	Done steps    `json:"done,omitempty"`
	// Messages and Newest describe the messages that stepStore has recovered.
	Messages uint64    `json:"messages,omitempty"`
	Newest   time.Time `json:"newest,omitzero"`
	// Admin is the token that init saved on a lost host. Operators may have copies, so it outlives that host.
	Admin *keeperapi.TokenSet `json:"admin,omitempty"`
}

// planRecovery returns the unfinished recovery, or a new one that the journal does not have yet.
func (h *host) planRecovery(now time.Time) (*recovery, error) {
	if h.journal.Recovery != nil {
		return h.journal.Recovery, nil
	}
	state, err := h.identity(pushd).State()
	if err != nil {
		return nil, err
	}
	lost := slices.DeleteFunc(state.Keepers, func(address string) bool { return address == h.at(keeperapi.Port) })
	return &recovery{Lost: lost, Dir: filepath.Join(setaside.Dir, setaside.Recovered.Name(now))}, nil
}

type recoverResult struct {
	Messages   uint64    `json:"messages"`
	Newest     time.Time `json:"newest_message,omitzero"`
	Kept       string    `json:"old_replica"`
	AdminToken string    `json:"admin_token_name,omitempty"`
	Backups    string    `json:"backups,omitempty"`
	Passphrase string    `json:"passphrase_file,omitempty"`
	Returned   bool      `json:"lost_hosts_returned,omitempty"`

	sockets string // the flags that reach a host under --root
}

func (r *recoverResult) lines() []string {
	missing := "Messages that had not reached this host may be missing."
	if !r.Newest.IsZero() {
		missing = "Messages after " + r.Newest.Format(time.RFC3339) + " may be missing."
	}
	lines := []string{fmt.Sprintf("The fleet continues from this host. Stored messages recovered: %d.", r.Messages),
		missing + " Clients get a gap, and may get acknowledged messages again.",
		"Changes that had not reached this host are lost: repeat recent revocations, erasures and changes of settings.",
		"Take the lost hosts out of your DNS records and load balancers. Keep their programs stopped until pushctl join adds them again: they may not stop by themselves, and pushctl status reports second_fleet only if it can reach them.",
		"If pushctl trust keeps showing a host without a keeper as behind, stop its node, run pushctl nodes remove for it, and join it again.",
		"On other operators' machines, run pushctl trust update now, so that their contexts drop the lost keepers. Repeat it on every machine with a context after new hosts have joined.",
		"The old replica is in " + r.Kept + ". Delete it after the next backup."}
	if r.Returned {
		lines = append(lines, "Warning: a lost host returned during the recovery, and was told to stop. This fleet lacks any messages and changes that it confirmed meanwhile.")
	}
	if r.AdminToken != "" {
		lines = append(lines, "The admin token that pushctl init saved on a lost host still works. If others can read that disk, run pushctl keeper tokens remove "+r.AdminToken+".")
	}
	if r.Backups != "" {
		lines = append(lines, backupsLine(r.Backups, r.Passphrase))
	}
	if r.sockets != "" {
		lines = append(lines, "If this host has no context, add "+r.sockets+" to further commands. Leave out --node to see the status of all hosts.")
	}
	return append(lines, "Messages have one copy until two more hosts join. When pushctl trust shows no rotation in progress, run pushctl invite and pushctl backup.")
}

func recoverFleet(o *app.Options, c *cli.Context) error {
	h, err := openHost(c)
	if err != nil {
		return err
	}
	if !h.hasKeeper() {
		return errors.New("this host has no keeper from pushctl init or join: use one that has, or restore a backup")
	}
	if cmp.Or(h.installed.Shard, keeperapi.MainShard) != keeperapi.MainShard {
		return errors.New("this host has no replica of the main shard: run keeper recover, and restore a backup of the store")
	}
	if err := h.identity(pushd).CheckReplaced(c.Context); err != nil {
		return err
	}
	r, err := h.planRecovery(o.Now())
	if err != nil {
		return err
	}
	if len(r.Lost) == 0 {
		fmt.Fprintln(o.Err, "this host has the fleet's only keeper, so there is nothing to recover")
		return nil
	}
	if err := h.once(&r.Done, stepDetach, func() error { return h.detach(c.Context, o, r) }); err != nil {
		return err
	}
	for _, lost := range r.Lost { // if those keepers return, they accept commands that never reach this fleet
		if err := o.MoveKeeper(lost, h.at(keeperapi.Port)); err != nil {
			fmt.Fprintf(o.Err, "cannot update your contexts: %s; remove the keeper %s from them\n", err, lost)
		}
	}
	if h.root != "" && !listens(h.keeperSocket()) {
		if address := firstResponding(c.Context, r.Lost); address != "" {
			fmt.Fprintf(o.Err, "warning: the lost host at %s has returned, and may confirm messages that this fleet never gets; stop pushd and keeper there\n", address)
		}
		return app.Partial(fmt.Errorf("the recovery has not finished: start these programs, and repeat this command:\n  %s\n  %s", h.startCommand(keeper), h.startCommand(pushd)))
	}
	result := &recoverResult{Kept: filepath.Join(h.nodeState(), r.Dir)}
	if h.root != "" {
		result.sockets = "--node " + h.adminSocket() + " --keeper " + h.keeperSocket()
	}
	err = h.removeLostHosts(c.Context, o, r) // in every run, because it also starts the keeper
	if err == nil {
		err = h.once(&r.Done, stepStore, func() error { return h.restoreReplica(c.Context, o, r) })
	}
	if err == nil {
		err = h.unfence()
	}
	if err != nil {
		return fmt.Errorf("the recovery has not finished: %w; correct that, and repeat this command", err)
	}
	result.Messages, result.Newest = r.Messages, r.Newest
	if r.Admin != nil {
		result.AdminToken = r.Admin.Name
	}
	timer := &hostResult{Keeper: true} // it may have run only on a lost host
	if err := h.scheduleBackups(c.Context, timer); err != nil {
		return err
	}
	result.Backups, result.Passphrase = timer.Backups, timer.Passphrase
	returned := h.identity(keeper).Path(identity.ReturnedFile)
	result.Returned = exists(returned)
	if err := o.Print(app.One(result, result.lines)); err != nil {
		return err
	}
	h.journal.Recovery = nil
	return errors.Join(os.RemoveAll(returned), h.saveJournal())
}

// removeLostHosts locks out the hosts whose keepers are no longer members.
func (h *host) removeLostHosts(ctx context.Context, o *app.Options, r *recovery) error {
	f := h.localFleet(o)
	defer f.Close()
	var trust *keeperapi.Trust
	err := h.startAndAwait(ctx, keeper, func() bool {
		_, err := f.Backup(ctx) // which only a leader serves
		if err == nil {
			trust, err = f.Client.Trust(ctx)
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	status, err := f.Client.Status(ctx)
	if err != nil {
		return err
	}
	for _, other := range trust.Hosts {
		if other.Name == h.Name && other.State == keeperapi.HostLeaving { // a leaving host would not get the new store
			if err := f.CancelRemoval(ctx, h.Name); err != nil {
				return err
			}
			fmt.Fprintln(o.Err, "cancelled the removal of this host")
		}
		if !other.Keeper || slices.ContainsFunc(status.Members, func(m keeperapi.Member) bool { return m.ID == other.Name }) {
			continue
		}
		if err := h.saveAdminToken(ctx, f, other.Name, r); err != nil {
			return err
		}
		removal, err := f.RemoveNode(ctx, other.Name, keeperapi.RemoveRequest{Why: "pushctl recover", Force: true, Replaced: true})
		if err != nil {
			return err
		}
		fmt.Fprintln(o.Err, "removed the host "+other.Name)
		for _, warning := range removal.Warnings {
			fmt.Fprintln(o.Err, table.Safe(warning))
		}
	}
	return restoreAdminToken(ctx, f, r)
}

// saveAdminToken records the token that the removal of a host revokes, if the host has one.
func (h *host) saveAdminToken(ctx context.Context, f *app.Fleet, lost string, r *recovery) error {
	export, err := f.Export(ctx)
	if err != nil {
		return err
	}
	for _, t := range export.Tokens {
		if t.Name == keeperapi.HostAdmin(lost) && (r.Admin == nil || r.Admin.Hash != t.Hash) {
			r.Admin = &keeperapi.TokenSet{Name: fmt.Sprint("init-recovered-r", export.Backup.Revision), Role: t.Role, Rights: t.Rights, Hash: t.Hash, Expires: t.Expires}
			return h.saveJournal()
		}
	}
	return nil
}

func restoreAdminToken(ctx context.Context, f *app.Fleet, r *recovery) error {
	if r.Admin == nil {
		return nil
	}
	_, err := f.SetToken(ctx, keeperapi.TokenRequest{TokenSet: *r.Admin, Ask: keeperapi.Ask{Why: "pushctl recover"}})
	if refusal, ok := errors.AsType[*keeperapi.Error](err); ok && refusal.Code == keeperapi.CodeExists { // from an interrupted run
		return nil
	}
	return err
}

// restoreReplica puts the old replica's messages into the new store, where they get positions that no client has seen.
func (h *host) restoreReplica(ctx context.Context, o *app.Options, r *recovery) error {
	file, err := os.OpenInRoot(h.nodeState(), filepath.Join(r.Dir, "store.backup"))
	if err != nil {
		return err
	}
	defer file.Close()
	_, _, err = storebackup.Read(file, func(_ *storebackup.Header, record *storebackup.Record) error {
		if record.Kind.IsMessage() {
			r.Newest = time.Unix(0, record.Time).UTC()
		}
		return nil
	})
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	f := h.localFleet(o)
	defer f.Close()
	trust, err := f.Client.Trust(ctx)
	if err != nil {
		return err
	}
	isLost := func(s pushdapi.Store) bool { return slices.Contains(trust.Removed, s.Node) } // the store could grow onto it
	node, progress := h.localNode(o), app.Progress{Options: o}
	defer node.Close()
	err = h.startAndAwait(ctx, pushd, func() bool {
		s, err := node.Stats(ctx)
		if err != nil || !s.Follow.Connected || s.Inbox == nil || slices.ContainsFunc(s.Inbox.Stores, isLost) {
			return false
		}
		// An interrupted upload leaves the store paused. A node that still listed the lost keepers would be recovered again.
		state, err := h.identity(pushd).State()
		return r.Done.has(stepUpload) || s.Inbox.Ready && err == nil && len(state.Keepers) == 1
	})
	if err != nil {
		return err
	}
	if err := h.record(&r.Done, stepUpload); err != nil {
		return err
	}
	restored, err := node.RestoreStore(ctx, keeperapi.MainShard, io.NopCloser(file), func(s pushdapi.RestoreStep) { progress.Tell(table.RestoreStep(s)) })
	if err != nil {
		return err
	}
	r.Messages = restored.Messages - restored.Expired
	return nil
}
