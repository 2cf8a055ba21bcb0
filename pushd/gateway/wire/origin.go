package wire

import (
	"net/netip"
	"net/url"
	"strings"
)

// Foreign tells that a web page asks which does not belong to the host that it
// asks; ports do not matter. Whoever owns a name may point it at the visitor's own
// machine, so a name alone proves something only with https, for which this node
// needs a proxy with a certificate.
func (r *Request) Foreign() bool {
	if r.Origin == "" { // no page, or one that asks as for a picture, whose answer it cannot read
		return r.crossSite
	}
	page, err := url.Parse(r.Origin)
	asked, bad := url.Parse("//" + r.Host)
	if err != nil || bad != nil {
		return true
	}
	name := strings.ToLower(page.Hostname())
	_, notNumber := netip.ParseAddr(name)
	safe := page.Scheme == "https" || notNumber == nil || name == "localhost" || strings.HasSuffix(name, ".localhost")
	return name == "" || !safe || !strings.EqualFold(name, asked.Hostname())
}
