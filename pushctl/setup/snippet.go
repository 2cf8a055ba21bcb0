package setup

import (
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// snippet returns shell commands that publish a stored message and receive it. It needs a new fleet's context.
func (h *host) snippet(o *app.Options, c *cli.Context, r *initResult) []string {
	if r.Context == nil {
		return nil
	}
	var lines []string
	pushctl := pushctlCommand(o, r.Context)
	inContext := pushctl + " --context " + r.Context.Name
	clients, api := "http://"+h.at("7400"), "https://"+h.at(keeperapi.NodeAPIPort)
	switch {
	case h.domains != nil:
		clients = "https://" + domainsOf(c)[0]
		api = clients
	case underSudo(o): // the user cannot read the context's directory
		lines = append(lines, `CA=$(mktemp) && `+inContext+` trust ca >"$CA"`)
		api = `--cacert "$CA" ` + api
	default:
		api = "--cacert " + pushdapi.Quote(filepath.Join(r.Context.Dir, "ca.pem")) + " " + api
	}
	lines = append(lines,
		"API_TOKEN=$("+inContext+" keeper tokens add try-$(date +%s%N) --role publish --for 1h)",
		`curl -fsS --retry 5 --retry-all-errors -H "Authorization: Bearer $API_TOKEN" `+api+`/v1/send -d '{"user":"alice","class":"stored","id":"first","data":"hello"}'`)
	if r.SigningKey == "" { // the operator's own service signs client tokens
		return lines
	}
	sign := pushctl + " token --sub alice --key " + pushdapi.Quote(r.SigningKey)
	if c.IsSet("auth-jwt-audience") {
		sign += " --claim aud=" + pushdapi.Quote(c.String("auth-jwt-audience"))
	}
	if c.IsSet("auth-jwt-issuer") {
		sign += " --claim iss=" + pushdapi.Quote(c.String("auth-jwt-issuer"))
	}
	return append(lines, `curl -fsS "`+clients+`/connect?poll=30&token=$(`+sign+`)"`)
}

func underSudo(o *app.Options) bool {
	user := o.Getenv("SUDO_USER")
	return user != "" && user != "root"
}

// pushctlCommand returns how the user's shell runs a pushctl that finds a saved context.
func pushctlCommand(o *app.Options, saved *app.SavedContext) string {
	configHome := filepath.Dir(filepath.Dir(saved.Dir))
	switch {
	case !underSudo(o):
		return "pushctl"
	case configHome == "/root/.config":
		return "sudo pushctl"
	}
	return "sudo env XDG_CONFIG_HOME=" + pushdapi.Quote(configHome) + " pushctl"
}
