package fleet

import (
	"fmt"
	"net"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Keeper is about the keepers themselves.
func Keeper(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "keeper", Category: "fleet", Usage: "manage the keepers, which form the fleet's control plane",
		UsageText: "pushctl keeper status|audit|tokens|…",
		Description: `Keepers are the servers that store and replicate the fleet's runtime settings (knobs). A cluster has 1, 3 or 5 keepers. Settings can be changed only while a majority of the keepers is running.

The last five commands are for fleets that were set up by hand or have shards. Other fleets use "pushctl join", "pushctl nodes remove", "pushctl recover", "pushctl backup" and "pushctl init --restore".

  pushctl keeper status
  pushctl keeper audit -n 20
  pushctl keeper tokens add maria --role operate --expires 90d`,
		Subcommands: []*cli.Command{
			{Name: "status", Usage: "show the members, the leader and replication lag", UsageText: "pushctl keeper status",
				Description: "  pushctl keeper status\n  pushctl keeper status -o json | jq -r .leader_id",
				Action:      e.OnFleet(0, 0, keeperapi.RoleRead, keeperStatus)},
			keeperAuditCommand(e), keeperTokensCommand(e), keeperLimitsCommand(e), keeperTransferCommand(e), keeperSnapshotCommand(e),
			keeperJoinCommand(e), keeperRemoveCommand(e), keeperRecoverCommand(), keeperBackupCommand(e), keeperRestoreCommand(e),
		},
	}
}

func keeperStatus(f *app.Fleet, c *cli.Context) error {
	s, err := f.Status(c.Context)
	if err != nil {
		return err
	}
	if err := f.Print(app.One(s, func() []string { return table.KeeperStatus(s, f.Wide(), f.Style) })); err != nil {
		return err
	}
	if s.LeaderID == "" { // the screen has said it
		return app.Told(fmt.Errorf("there is no leader: start the missing keepers"))
	}
	return nil
}

func keeperRemoveCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "remove a member from the cluster", UsageText: "pushctl keeper remove ID",
		Description:  "A removed keeper cannot rejoin under the same name while it still has its old data. Remove one member at a time.\n\n  pushctl keeper remove k3",
		BashComplete: app.FirstWord(membersInReach),
		Action: e.OnFleet(1, 1, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			id := c.Args().First()
			warning := ""
			if s, err := f.Status(c.Context); err == nil { // the removal reports keepers that are unreachable
				warning = toleranceWarning(s.Members, id)
			}
			if warning != "" {
				fmt.Fprintln(f.Err, "warning:", warning)
			}
			if err := f.RemoveMember(c.Context, id); err != nil {
				return err
			}
			return did(f, "removed "+table.Safe(id), map[string]any{"removed": id})
		}),
	}
}

// toleranceWarning says how the removal of a member lowers the number of keepers that may fail, or returns "".
func toleranceWarning(members []keeperapi.Member, id string) string {
	voters, running := 0, 0 // after the removal
	var removed keeperapi.Member
	for _, m := range members {
		switch {
		case m.ID == id:
			removed = m
		case m.Voter && (m.OK || !m.Known):
			running++
			voters++
		case m.Voter:
			voters++
		}
	}
	if !removed.Voter || voters == 0 {
		return ""
	}
	before, after := running-(voters+1)/2-1, running-voters/2-1
	if removed.OK || !removed.Known {
		before++
	}
	change := fmt.Sprintf("the voting keepers go from %d to %d", voters+1, voters)
	switch {
	case after < 0:
		return fmt.Sprintf("%s, of which only %d running; they need a majority for any change", change, running)
	case after == 0 && (before > 0 || voters == 2):
		return change + ", and will no longer survive the loss of a keeper"
	case after < before:
		return fmt.Sprintf("%s, and will survive the loss of only %d instead of %d", change, after, before)
	}
	return ""
}

func keeperTransferCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "transfer", Usage: "make another keeper the leader", UsageText: "pushctl keeper transfer [ID]",
		Description:  "Use this command before you restart the leader, for example. The transfer takes a few milliseconds. Without ID, the most up-to-date member becomes the leader.\n\n  pushctl keeper transfer\n  pushctl keeper transfer k2",
		BashComplete: app.FirstWord(membersInReach),
		Action: e.OnFleet(0, 1, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			if err := f.Transfer(c.Context, c.Args().First()); err != nil {
				return err
			}
			s, err := f.Status(c.Context)
			if err != nil {
				return fmt.Errorf("the leadership was transferred, but the new leader is unknown: %w", err)
			}
			leader := s.LeaderID
			if leader == "" {
				leader = "not yet known"
			}
			return did(f, "leadership transferred; the leader is "+table.Safe(leader), map[string]any{"leader_id": s.LeaderID})
		}),
	}
}

func keeperSnapshotCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "snapshot", Usage: "write a snapshot of a keeper's state to its disk now", UsageText: "pushctl keeper snapshot",
		Description: "Keepers write snapshots automatically. Use this command before you copy a keeper's disk.\n\n  pushctl keeper snapshot --keeper 10.0.0.2:7410",
		Action: e.OnFleet(0, 0, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			if err := f.Snapshot(c.Context); err != nil {
				return err
			}
			return did(f, "snapshot written", map[string]any{"snapshot": true})
		}),
	}
}

func keeperRecoverCommand() *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "recover when more than half of the keepers are lost", UsageText: "keeper recover --peer ID=HOST:PORT … [--dry-run]",
		Description: `Recovery works on the disk of a stopped keeper, so you run it with the "keeper" program instead of pushctl. On every surviving machine, run:

  systemctl stop keeper
  keeper recover --peer k1=10.0.0.1:7411 --dry-run
  keeper recover --peer k1=10.0.0.1:7411
  systemctl start keeper

Name each surviving keeper with --peer, and use the same list on every machine.

  pushctl keeper recover              prints these steps`,
		SkipFlagParsing: true,
		Action: func(c *cli.Context) error {
			return app.Advise(app.Usagef("keeper recover works on the disk of a stopped keeper: run it with the keeper binary, not with pushctl"),
				"  on each surviving keeper   keeper recover --peer ID=HOST:PORT … --dry-run\n"+
					"  details                    pushctl keeper recover --help")
		},
	}
}

func keeperAuditCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "show the audit log", UsageText: "pushctl keeper audit [-n N]",
		Description: "The newest entry is listed last.\n\n  pushctl keeper audit -n 20\n  pushctl keeper audit -n 1000 -o csv > audit.csv",
		Flags:       []cli.Flag{&cli.IntFlag{Name: "n", Usage: "show the last `N` entries", Value: 50}},
		Action: e.OnFleet(0, 0, keeperapi.RoleRead, func(f *app.Fleet, c *cli.Context) error {
			if c.Int("n") < 1 {
				return app.Usagef("-n %d: expected at least 1", c.Int("n"))
			}
			as, err := f.Audit(c.Context, c.Int("n"), f.Read)
			if err != nil {
				return err
			}
			return f.Print(app.Rows(as, func() []string { return table.Audits(as, f.Now(), f.Wide(), f.Style) }))
		}),
	}
}

func keeperJoinCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "join", Usage: "show how to add a keeper to this cluster", UsageText: "pushctl keeper join [ID]",
		Description: `This command changes nothing. It only prints the command line that starts the new keeper. The new keeper cannot vote until it has caught up.

  pushctl keeper join k4`,
		Action: e.OnFleet(0, 1, keeperapi.RoleRead, func(f *app.Fleet, c *cli.Context) error {
			s, err := f.Status(c.Context)
			if err != nil {
				return err
			}
			j := joinLine(s, c.Args().First())
			return f.Print(app.One(j, func() []string { return joinLines(s, j) }))
		}),
	}
}

// joining is how a new keeper is started.
type joining struct {
	ID      string   `json:"id"`
	Join    []string `json:"join"` // raft addresses of the members
	Command string   `json:"command"`
}

func joinLine(s *keeperapi.Status, id string) *joining {
	j := &joining{ID: id, Join: []string{}}
	if id == "" {
		j.ID = fmt.Sprintf("k%d", len(s.Members)+1)
	}
	for _, m := range s.Members {
		j.Join = append(j.Join, m.Address)
	}
	j.Command = strings.Join(j.lines(), " ")
	return j
}

// lines are the command as it is shown.
func (j *joining) lines() []string {
	cert := "-tls-cert " + j.ID + ".pem"
	key := "-tls-key " + j.ID + ".key"
	return []string{"keeper --id " + j.ID + " --raft IP:7411", "--join " + strings.Join(j.Join, ","),
		"--raft-tls-ca ca.pem --raft" + cert + " --raft" + key, "--api IP:" + keeperapi.Port + " --api" + cert + " --api" + key}
}

// joinLines explain it.
func joinLines(s *keeperapi.Status, j *joining) []string {
	lines := []string{"Run this on the new machine, replacing IP with its address:", "",
		"  " + strings.Join(j.lines(), " \\\n         "), "",
		"Sign its certificate with the other keepers' CA. Then run: pushctl keeper status"}
	if n := len(s.Members) + 1; n%2 == 0 {
		lines = append(lines, fmt.Sprintf("%d keepers tolerate no more failures than %d: add another keeper.", n, n-1))
	}
	if loopback(j.Join) {
		lines = append(lines, "These keepers listen only on loopback, so other machines cannot join. Restart",
			"them with another --raft address first.")
	}
	return lines
}

// loopback tells whether nobody elsewhere can reach any of the addresses.
func loopback(addrs []string) bool {
	for _, a := range addrs {
		host, _, err := net.SplitHostPort(a)
		if err != nil || host != "localhost" && !net.ParseIP(host).IsLoopback() {
			return false
		}
	}
	return len(addrs) > 0
}
