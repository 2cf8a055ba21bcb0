package daemon

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedErrorsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b strings.Builder
		log := newLogger(&b, slog.LevelInfo, false, false)
		for i := range 200 { // two a second, each with another file
			log.With("part", "recorder").Error("write", "file", fmt.Sprint(i, ".rec"))
			log.Info("asked for")
			time.Sleep(time.Second / 2)
		}
		log.Error("another")
		text := b.String()
		for want, times := range map[string]int{"msg=write": 20, "asked for": 200, "msg=another": 1, "not_logged=110\n": 1} {
			if n := strings.Count(text, want); n != times {
				t.Errorf("%q is there %d times, want %d", want, n, times)
			}
		}
	})
}

// TestLogReaderEnds writes into a pipe that nobody reads any more, as a process
// whose exit status tells.
func TestLogReaderEnds(t *testing.T) {
	if os.Getenv("LOG_READER_ENDS") != "" {
		log := Log(os.Stderr, slog.LevelInfo, "text", os.Getenv)
		log.Info("to nobody")
		log.Info("to nobody")
		os.Exit(7)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	cmd := exec.Command(os.Args[0], "-test.run", "^TestLogReaderEnds$")
	cmd.Env = append(os.Environ(), "LOG_READER_ENDS=1")
	cmd.Stderr = w
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != 7 {
		t.Errorf("the process ended by %v", err)
	}
}
