package message

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/jsontext"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/urfave/cli/v2"
)

// Token makes an identity to try out.
func Token(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "token", Category: "messages", Usage: "create a client token for testing",
		UsageText: "pushctl token --sub USER [--join GROUP] [--for TIME] [--key FILE] [options]",
		Description: `This command signs a token with the node's shared secret, so you must be able to read the secret file on this machine. It sets the "aud" and "iss" claims that the node requires. If the node has only public keys, use --key to give the private key in PEM format (Ed25519, EC P-256 or RSA). You can also give a shared secret with --key. With --key, the command does not contact a node. The VALUE of a claim is JSON or a plain string. To use the printed token, pass it to "pushctl listen --token".

  pushctl token --sub alice --for 1h
  pushctl token --sub alice --claim groups='["news"]' --claim aud=push
  pushctl token --sub alice --join room:7 --claim publish=true
  pushctl token --sub alice --key private.pem --kid 2026-12`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "sub", Usage: "issue the token for `USER`"},
			&cli.StringFlag{Name: "join", Usage: "create a subscription token, which only lets the user join `GROUP`"},
			&cli.DurationFlag{Name: "for", Usage: "make the token expire after `TIME` (default: 1h, or 5m with --join)", Value: time.Hour},
			&cli.StringSliceFlag{Name: "claim", Usage: "add the claim `NAME=VALUE`; repeatable"},
			&cli.StringFlag{Name: "key", Usage: "sign with the private key or shared secret in `FILE`"},
			&cli.StringFlag{Name: "kid", Usage: "use `ID` as the key ID, which selects the key in the node's key set"},
		},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			claims, err := claimsOf(c)
			if err != nil {
				return err
			}
			file := c.String("key")
			if file == "" {
				if file, err = secretOfNode(c.Context, o, claims); err != nil {
					return err
				}
			}
			method, key, err := ReadKey(file)
			if err != nil {
				return err
			}
			t := jwt.NewWithClaims(method, claims)
			if c.IsSet("kid") {
				t.Header["kid"] = c.String("kid")
			}
			text, err := t.SignedString(key)
			if err != nil {
				return err
			}
			doc := struct {
				Token  string        `json:"token"`
				Claims jwt.MapClaims `json:"claims"`
			}{text, claims}
			return o.Print(app.One(doc, func() []string { return []string{text} }))
		}),
	}
}

func claimsOf(c *cli.Context) (jwt.MapClaims, error) {
	if c.String("sub") == "" {
		return nil, app.Usagef("token: a user is required: add --sub USER")
	}
	if c.Duration("for") <= 0 {
		return nil, app.Usagef("--for %s: expected a positive duration, for example 1h", c.Duration("for"))
	}
	if err := jsontext.CheckNames([]string{c.String("sub"), c.String("join")}, c.StringSlice("claim")); err != nil {
		return nil, app.Misuse(err)
	}
	now := time.Now()
	claims := jwt.MapClaims{"sub": c.String("sub"), "iat": float64(now.UnixMilli()) / 1000, "exp": now.Add(c.Duration("for")).Unix()}
	if c.IsSet("join") {
		if c.String("join") == "" || c.IsSet("for") && c.Duration("for") > 15*time.Minute {
			return nil, app.Usagef("token: --join needs a group name; with --join, --for can be at most 15m")
		}
		claims["join"], claims["for"] = c.String("join"), c.String("sub")
		if delete(claims, "sub"); !c.IsSet("for") {
			claims["exp"] = now.Add(5 * time.Minute).Unix()
		}
	}
	for _, text := range c.StringSlice("claim") {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, app.Usagef("--claim %s: expected NAME=VALUE", text)
		}
		var v any = value
		if json.Valid([]byte(value)) {
			decoder := json.NewDecoder(strings.NewReader(value))
			decoder.UseNumber()    // a float64 would round IDs above 2^53
			_ = decoder.Decode(&v) // the text is valid
		}
		claims[name] = v
	}
	logins, _ := claims["logins"].([]any)
	for _, user := range append([]any{claims["sub"], claims["for"]}, logins...) {
		name, _ := user.(string)
		if strings.HasPrefix(name, pushdapi.CheckUserPrefix) {
			return nil, app.Usagef("token: the user %s has a reserved name: choose a name that does not begin with %s", name, pushdapi.CheckUserPrefix)
		}
	}
	return claims, nil
}

// secretOfNode says where the secret of a node is, and adds the claims that it
// demands.
func secretOfNode(ctx context.Context, o *app.Options, claims jwt.MapClaims) (file string, _ error) {
	nodes, err := o.Clients(ctx)
	if err != nil {
		return "", fmt.Errorf("%w; to sign without a node, use --key", err)
	}
	s, err := nodes[0].Stats(ctx)
	if app.IsTimeout(err) {
		return "", fmt.Errorf("the node did not respond within %s: raise --timeout, or sign without a node with --key", o.Timeout)
	}
	if err != nil {
		return "", err
	}
	switch a := s.Auth; {
	case a.Mode != "jwt" && a.Mode != "none":
		return "", fmt.Errorf("node %s accepts no tokens (auth %s): run it with --auth jwt", s.Node, a.Mode)
	case a.Mode == "none":
		return "", fmt.Errorf("node %s does not require tokens (auth none): connect with pushctl listen %s", s.Node, pushdapi.Quote(fmt.Sprint(cmp.Or(claims["sub"], claims["for"]))))
	case a.SecretFile == "":
		return "", fmt.Errorf("node %s has only public keys, or gets its secret from the keepers: sign with --key FILE", s.Node)
	default:
		for name, value := range map[string]string{"aud": a.Audience, "iss": a.Issuer} {
			if _, given := claims[name]; !given && value != "" {
				claims[name] = value
			}
		}
		return a.SecretFile, nil
	}
}

// ReadKey reads a private key in PEM, or a shared secret.
func ReadKey(file string) (jwt.SigningMethod, any, error) {
	data, err := textfile.ReadRaw(file)
	if err != nil {
		return nil, nil, fmt.Errorf("key: %w", err)
	}
	block, rest := pem.Decode(tlsfile.Tidy(data))
	if block != nil && block.Type == "EC PARAMETERS" { // openssl ecparam writes them first
		block, _ = pem.Decode(rest)
	}
	if block == nil {
		if err := tlsfile.Damage(data); err != nil {
			return nil, nil, fmt.Errorf("key: %s %w", file, err)
		}
		secret, err := textfile.SharedSecret(data)
		if err != nil {
			return nil, nil, fmt.Errorf("key: %s: %w", file, err)
		}
		if len(secret) == 0 {
			return nil, nil, fmt.Errorf("key: %s is empty", file)
		}
		return jwt.SigningMethodHS256, secret, nil
	}
	key, err := privateKey(block)
	if err != nil {
		return nil, nil, fmt.Errorf("key: %s: %w", file, err)
	}
	switch k := key.(type) {
	case ed25519.PrivateKey:
		return jwt.SigningMethodEdDSA, k, nil
	case *rsa.PrivateKey:
		return jwt.SigningMethodRS256, k, nil
	case *ecdsa.PrivateKey:
		if k.Curve == elliptic.P256() {
			return jwt.SigningMethodES256, k, nil
		}
	}
	return nil, nil, fmt.Errorf("key: %s is not an Ed25519, EC P-256 or RSA key: create one with openssl genpkey -algorithm ed25519", file)
}

func privateKey(block *pem.Block) (crypto.PrivateKey, error) {
	switch block.Type {
	case "PRIVATE KEY":
		return x509.ParsePKCS8PrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(block.Bytes)
	}
	return nil, fmt.Errorf("the file contains a %s, but an unencrypted private key is needed", block.Type)
}
