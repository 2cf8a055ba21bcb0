package events

import (
	"errors"
	"net/url"
	"reflect"

	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// Target is a back end, and the secrets with which its requests are signed.
type Target struct {
	URL        string   // see GoodURL
	SecretFile string   // see ReadSecrets; it is read again for each request
	Secrets    [][]byte // used if there is no SecretFile

	HeadersFile string          // see webhook.ParseHeaders; it is read again for each request
	Headers     webhook.Headers // used if there is no HeadersFile
}

// Load checks the URL and reads SecretFile and HeadersFile.
func (t Target) Load() (_ Target, err error) {
	if _, err := url.Parse(t.URL); err != nil {
		return t, errors.New("cannot parse the events URL: " + redact.Webhook(t.URL))
	}
	if t.SecretFile != "" || t.Secrets == nil {
		t.Secrets, err = ReadSecrets(t.SecretFile)
	}
	if err != nil || t.HeadersFile == "" {
		return t, err
	}
	text, err := textfile.Read(t.HeadersFile)
	if err == nil {
		t.Headers, err = webhook.ParseHeaders(text)
	}
	return t, err
}

// retarget sends the waiting and all later events to a loaded target, without waiting for the pause after a failure.
func (f *Feed) retarget(t Target) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t.URL != f.wanted.URL {
		f.gone, f.queue.Failing = false, ""
	}
	if !reflect.DeepEqual(t, f.wanted) {
		f.wanted, f.retargeted = t, true
		f.queue.Dispatch()
	}
}

// adoptTarget is called by the sender before each request. It returns the target to use.
func (f *Feed) adoptTarget() Target {
	f.mu.Lock()
	former, changed := f.sender, f.retargeted
	if changed {
		f.useTarget(f.wanted)
	}
	f.retargeted = false
	f.mu.Unlock()
	if changed {
		former.Disconnect()
	}
	t := reloaded(f.Target)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Target = t
	return t
}

// reloaded returns a target with the present content of its files, or unchanged if they cannot be read.
func reloaded(t Target) Target {
	if now, err := t.Load(); err == nil {
		return now
	}
	return t
}

func (f *Feed) useTarget(t Target) {
	f.Target, f.to = t, redact.Webhook(t.URL)
	transport := f.Transport
	u, _ := url.Parse(t.URL) // Load has parsed it
	f.serial = isSubject(u)
	if f.serial {
		transport = &subject{}
	}
	f.sender = webhook.NewSender(transport, requestsMax)
}
