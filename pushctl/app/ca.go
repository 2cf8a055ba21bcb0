package app

import (
	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// CAFlags are the flags that name an operator's own CA.
func CAFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "ca-cert", Usage: "use your own CA, and read its PEM certificate and chain from `FILE`"},
		&cli.StringFlag{Name: "ca-key", Usage: "read that CA's private key from `FILE`; the keepers store the key"},
	}
}

// ReadCA returns the contents of the files of CAFlags; both are empty without the flags.
func ReadCA(c *cli.Context) (cert, key string, err error) {
	if !c.IsSet("ca-cert") && !c.IsSet("ca-key") {
		return "", "", nil
	}
	var texts [2]string
	for i, flag := range []string{"ca-cert", "ca-key"} {
		text, err := textfile.Read(c.String(flag))
		if c.String(flag) == "" || err == nil && len(text) == 0 {
			return "", "", Usagef("--%s is missing or empty: give both --ca-cert and --ca-key", flag)
		} else if err != nil {
			return "", "", err
		}
		texts[i] = string(text)
	}
	return texts[0], texts[1], nil
}
