package identity

import (
	"errors"
	"fmt"
	"strings"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// ErrCopy means that two machines ran with the host's keys at once. The later one must not keep trying, because it would
// take the host's place at the host's next restart. Nodes recognize this text in a keeper's refusal, so it must not change.
var ErrCopy = errors.New("this machine is a copy of a host that was running elsewhere")

// copyText is the content of ReplacedFile for ErrCopy.
const copyText = "copy\n"

// IsCopyRefusal reports whether a keeper has refused a session with ErrCopy.
func IsCopyRefusal(reason string) bool { return strings.HasPrefix(reason, ErrCopy.Error()) }

// MarkCopy makes CheckReplaced and WatchReplaced report ErrCopy, until an operator acts.
func (d Dir) MarkCopy() error {
	return durable.WriteFile(d.Path(ReplacedFile), []byte(copyText), 0o600)
}

func (d Dir) copyError() error {
	return fmt.Errorf("%w; to add it as a new host, run pushctl invite in the fleet and pushctl join TOKEN --name NAME here; "+
		"to let it replace the other machine, stop that machine permanently, delete %s, and start again", ErrCopy, d.Path(ReplacedFile))
}
