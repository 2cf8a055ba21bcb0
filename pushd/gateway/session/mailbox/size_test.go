package mailbox

import (
	"testing"
	"unsafe"
)

func TestMailboxSize(t *testing.T) {
	if size := unsafe.Sizeof(mailbox{}); size != 128 {
		t.Errorf("a mailbox has %d bytes, want 128", size)
	}
}
