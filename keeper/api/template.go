package api

import (
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/keeper/acme"
)

// operatorsPart returns a document's item, and its content without the certificates that the keepers have obtained.
// Those are no configuration, so the fleet's file neither has nor removes them.
func operatorsPart(d keeperapi.Document) (item configitem.Item, content []byte, err error) {
	item, err = configitem.Find(d.Item)
	if d.Item != configitem.Certificates {
		return item, d.Content, err
	}
	content, err = acme.OwnCertificates(d.Content)
	return item, content, err
}

func (s *Server) template(r *http.Request) (any, error) {
	d, err := s.findDocument(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	item, content, err := operatorsPart(d)
	if err != nil {
		return nil, refuse(keeperapi.CodeSyntax, "%s", err)
	}
	text, err := item.Template(content)
	return keeperapi.Template{Text: text}, err
}

// complete is configitem.Item.Complete for an upload.
func (s *Server) complete(b *keeperapi.DocumentRequest) (content []byte, same bool, err error) {
	old := keeperapi.Document{Item: b.Item}
	if b.Against != "" {
		if old, err = s.findDocument(b.Against); err != nil {
			return nil, false, err
		}
	}
	if old.Item != b.Item { // its secrets could become public fields of the other item
		return nil, false, refuse(keeperapi.CodeMalformed, "%s is not a version of %s: see pushctl config history", b.Against, clip(b.Item, 64))
	}
	item, own, err := operatorsPart(old)
	if err != nil {
		return nil, false, err
	}
	content, same, err = item.Complete(b.Content, own)
	if err != nil || same || b.Item != configitem.Certificates {
		return content, same, err
	}
	return acme.WithOwnCertificates(old.Content, content)
}
