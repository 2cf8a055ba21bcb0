package knobs_test

import (
	"fmt"
	"log"

	"github.com/pushfleet/pushfleet/client/knobs"
)

// The settings have their defaults as soon as Bind returns. After "go k.Run(ctx)", an operator can change one with
//
//	pushctl knob set shop.timeout 2s
func Example() {
	var settings struct {
		Timeout *knobs.Duration `knob:"shop.timeout" default:"1s" min:"10ms" max:"1m" help:"Time to wait for the shop."`
		Cache   *knobs.Int      `knob:"shop.cache_max" unit:"bytes" default:"64MiB" min:"1MiB" max:"4GiB"`
		Policy  *knobs.Enum     `knob:"shop.policy" default:"wait" values:"wait,refuse" risk:"medium"`
	}
	k, err := knobs.Bind(&settings, knobs.Options{Keepers: []string{"127.0.0.1:7410"}, ID: "shop-1"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(settings.Timeout.Get(), "is one of", len(k.Values()), "settings")
	// Output: 1s is one of 3 settings
}
