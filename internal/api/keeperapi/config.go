package keeperapi

import (
	"context"
	"net/http"
	"net/url"
	"strings"
)

// An item of configuration, such as the certificates, is a knob whose value is the ID of a Document.
// So an item has the scopes, history and rollouts of a knob, and none of these holds its content.

// Names of items and documents.
const (
	ConfigPrefix   = "config." // followed by an item's name, it is the item's knob
	DocumentPrefix = "doc-"    // begins the ID of a document
)

// Limits of the documents that keepers hold.
const (
	DocumentBytesMax  = 1 << 20
	DocumentsBytesMax = 64 << 20 // of all together
	DocumentsMax      = 1000
	DocumentVersions  = 10 // kept for rollbacks, per item
)

// IsDocument reports whether the value of a knob is the ID of a document.
func IsDocument(knob, value string) bool {
	return strings.HasPrefix(knob, ConfigPrefix) && strings.HasPrefix(value, DocumentPrefix)
}

// Document is one version of an item. Its content never changes, and may hold secrets. The ID is
// random, so it reveals nothing about the content.
type Document struct {
	ID      string `json:"id"`
	Item    string `json:"item"`
	Content []byte `json:"content"`
}

// DocumentHandler is a Handler that declares items of configuration.
type DocumentHandler interface {
	// Document receives a document to which the next Update or Check refers.
	Document(Document)
}

// Documents returns the IDs of the documents that a node may need for a knob, now or after a deadline or a failed guard.
func (h *Held) Documents(knob string) (ids []string) {
	if h == nil || !strings.HasPrefix(knob, ConfigPrefix) {
		return nil
	}
	all := append(append([]Later{{Value: h.Value}}, h.Then...), h.ElseThen...)
	if h.Else != nil {
		all = append(all, *h.Else)
	}
	for _, l := range all {
		if IsDocument(knob, l.Value) {
			ids = append(ids, l.Value)
		}
	}
	return ids
}

// DocumentRequest is the body of POST /v1/config/documents. Only a restore gives an ID.
type DocumentRequest struct {
	Document
	Against string `json:"against,omitempty"` // see DocumentInfo
	DryRun  bool   `json:"dry_run,omitempty"` // describe the document, but do not keep it
	// Template says that the content is a template, which the document Against completes; see configitem.Item.Complete.
	// The response has the ID Against if that document says the same, and no ID if nothing is left of the item.
	Template bool `json:"template,omitempty"`
}

// DocumentInfo describes a document without its secrets.
type DocumentInfo struct {
	ID    string   `json:"id,omitempty"`
	Item  string   `json:"item"`
	Bytes int      `json:"bytes"`
	Lines []string `json:"lines"`
	// Removed and Added are the lines that differ from those of the document Against. A line whose
	// secret has changed is in both.
	Against string   `json:"against,omitempty"`
	Removed []string `json:"removed,omitempty"`
	Added   []string `json:"added,omitempty"`
	// DroppedNames are the names and addresses that only the certificates in Against cover.
	DroppedNames []string `json:"dropped_names,omitempty"`
}

// SealedDocuments are all documents of the keepers, encrypted with a passphrase.
type SealedDocuments struct {
	Format int    `json:"format"`
	Salt   []byte `json:"salt"`
	Data   []byte `json:"data"`
}

// ExportRequest is the body of POST /v1/config/export.
type ExportRequest struct {
	Passphrase string `json:"passphrase"`
}

// Config lists the knobs of all items of configuration.
func (c *Client) Config(ctx context.Context, r Read) ([]KnobInfo, error) {
	return read[[]KnobInfo](ctx, c, "/v1/config", r.query())
}

// Document describes a document, and compares it with the document against unless that is "".
func (c *Client) Document(ctx context.Context, id, against string, r Read) (*DocumentInfo, error) {
	q := url.Values{"against": {against}}
	if r.Stale {
		q.Set("stale", "1")
	}
	return read[*DocumentInfo](ctx, c, "/v1/config/documents/"+url.PathEscape(id), q)
}

// Template is a document without its secrets, as the fleet's file has it; see configitem.Item.Template.
type Template struct {
	Text string `json:"template"`
}

// Template returns the template of a document.
func (c *Client) Template(ctx context.Context, id string, r Read) (Template, error) {
	return read[Template](ctx, c, "/v1/config/documents/"+url.PathEscape(id)+"/template", r.query())
}

// PutDocument stores a document. No node uses it until its ID is set as the value of its item.
func (c *Client) PutDocument(ctx context.Context, r DocumentRequest) (out *DocumentInfo, err error) {
	err = c.change(ctx, http.MethodPost, "/v1/config/documents", r, &out, 0)
	return out, err
}

// ExportDocuments returns all documents for a backup.
func (c *Client) ExportDocuments(ctx context.Context, passphrase string) (out *SealedDocuments, err error) {
	err = c.change(ctx, http.MethodPost, "/v1/config/export", ExportRequest{passphrase}, &out, 0)
	return out, err
}
