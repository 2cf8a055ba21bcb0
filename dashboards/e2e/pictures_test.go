//go:build e2e && long

package e2e

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	// picturesAfter is the time in which the clients connect. The pictures omit it.
	picturesAfter = 30 * time.Second
	// picturesFor is the time that the pictures show.
	picturesFor = 3 * time.Minute
)

// TestPictures draws the dashboards of a fleet with one incident. "make dashboards-png" keeps the pictures.
// It needs an idle machine, because the pictures show latencies.
func TestPictures(t *testing.T) {
	f := newFleet(t)
	for _, n := range []string{"a", "b", "c"} {
		links := []string{"--fleet", fmt.Sprintf("127.0.0.1:%d", port(n)+5)} // the first spare port is the client port of b
		f.node(n, slices.Concat(following(), links, f.encrypted(n), []string{"--inbox", "3", "--knob", "inbox.bytes_max=64MB", "--knob", "inbox.messages_max=1000", "--app", "shop", "--app", "chat", "--app", "game"})...)
		f.handshakes(n)
	}
	f.node("s", "--shadow", "--keeper", "off")
	rules, _ := hurried(t, f.dir)
	config, _ := f.scraping("a", "b", "c", "s")
	prom := f.prometheus(config, rules)
	begin := time.After(picturesAfter)
	for i, n := range []string{"a", "b", "c"} {
		f.load(n, "soak", "--conns", []string{"12000", "8000", "10000"}[i], "--ramp", "600/s", "--rate", []string{"300/s", "200/s", "240/s"}[i],
			"--proto", "ws,sse=15%,stream=10%", "--profile", "fast,churn=1%,stalled=3%", "--churn", "60s", "--for", "10m",
			"--allow-loss", "--allow-invalid")
	}
	f.applications()
	f.experiment("a", "s")
	<-begin
	f.life(time.After(picturesFor))
	if n, _ := prom.samples(t, "pushd_impact_users > 0", time.Minute); n == 0 {
		t.Error("the pictures show no incident")
	}
	v, views := viewer{server: prom, to: time.Now().Add(-time.Second), span: picturesFor, scrape: 2 * time.Second}, map[string]view{}
	for _, p := range f.nodes { // rendering needs the processors
		p.Kill()
	}
	for _, d := range dashboards(t) {
		views[d.name] = v.open(t, d).view()
	}
	draw(t, views)
}

// draw writes a picture of each view. A name is that of a dashboard, with an optional suffix after a hyphen.
func draw(t *testing.T, views map[string]view) {
	out := cmp.Or(os.Getenv("DASHBOARDS_PNG"), t.TempDir())
	file := filepath.Join(t.ArtifactDir(), "views.json")
	text, err := json.Marshal(views)
	if err = cmp.Or(err, os.WriteFile(file, text, 0o644)); err != nil {
		t.Fatal(err)
	}
	shoot := exec.Command(tool(t, "node"), filepath.Join("..", "render", "shoot.mjs"), file, *boardsDir, out)
	if b, err := shoot.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, b)
	}
	for name := range views {
		if err := shrink(filepath.Join(out, name+".png")); err != nil {
			t.Error(err)
		}
	}
}

// shrink writes a picture anew with its 256 most frequent colours; all others
// become the nearest of these. Dashboards hardly have more.
func shrink(file string) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	img, err := png.Decode(bytes.NewReader(b))
	if err != nil {
		return err
	}
	r := img.Bounds()
	count := map[color.RGBA]int{}
	at := func(x, y int) color.RGBA { return color.RGBAModel.Convert(img.At(x, y)).(color.RGBA) }
	for y := r.Min.Y; y < r.Max.Y; y++ {
		for x := r.Min.X; x < r.Max.X; x++ {
			count[at(x, y)]++
		}
	}
	most := slices.SortedFunc(maps.Keys(count), func(a, b color.RGBA) int { return count[b] - count[a] })
	palette := color.Palette{}
	for _, c := range most[:min(256, len(most))] {
		palette = append(palette, c)
	}
	nearest := map[color.RGBA]uint8{}
	small := image.NewPaletted(r, palette)
	for y := r.Min.Y; y < r.Max.Y; y++ {
		for x := r.Min.X; x < r.Max.X; x++ {
			c := at(x, y)
			i, ok := nearest[c]
			if !ok {
				i = uint8(palette.Index(c))
				nearest[c] = i
			}
			small.SetColorIndex(x, y, i)
		}
	}
	var out bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small); err != nil {
		return err
	}
	return os.WriteFile(file, out.Bytes(), 0o644)
}

// life changes knobs and the keepers' leader, and then gives one node slow clients and locks users out. It returns at the end.
func (f *fleet) life(end <-chan time.Time) {
	events := []func(){
		func() {
			f.ctl("knob", "set", "heartbeat.ws.interval", "20s", "--plan", "1,all", "--soak", "30s", "--no-wait", "--why", "picture")
		},
		func() { f.ctl("keeper", "transfer") },
		func() {
			f.slowDown("b")
			f.ctl("knob", "set", "app.game.conns_max", "100", "--now", "--all", "--why", "picture")
			f.keepConnecting("b", "game", 250)
		},
	}
	tick := time.NewTicker(picturesFor / time.Duration(len(events)+2)) // the incident fills the last two fifths
	defer tick.Stop()
	for {
		select {
		case <-end:
			return
		case <-tick.C:
			if len(events) > 0 {
				events[0]()
				events = events[1:]
			}
		}
	}
}

// applications connects users of two applications to node c, and sends them messages through node a
// until the test ends. Those of the shop are stored.
func (f *fleet) applications() {
	ctx, api := f.t.Context(), pushdapi.New(private("a"), pushdapi.Options{Timeout: patience})
	var all sync.WaitGroup
	f.t.Cleanup(func() { all.Wait(); api.Close() })
	for _, app := range []struct {
		name, class string
		users       int
	}{{"shop", "stored", 20}, {"chat", "", 35}} {
		for i := range app.users {
			user := fmt.Sprint(app.name, ":u", i)
			all.Go(func() {
				request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+client("c")+"/connect?user="+user, nil)
				if response, err := http.DefaultClient.Do(request); err == nil {
					_, _ = io.Copy(io.Discard, response.Body) // until the test ends
					response.Body.Close()
				}
			})
			all.Go(func() {
				for r := rand.New(rand.NewPCG(1, uint64(i))); ctx.Err() == nil; <-time.After(time.Duration(r.IntN(2000)) * time.Millisecond) {
					_, _ = api.Send(ctx, pushdapi.Send{User: user, Class: app.class, Data: []byte(`"picture"`)}) // a failure shows in the pictures
				}
			})
		}
	}
}

// slowDown connects clients to a node that read too slowly. Their queues fill, and then drop messages.
func (f *fleet) slowDown(node string) {
	f.ctl("knob", "set", "queue.bytes_max", "24KiB", "--on", "node="+node, "--why", "picture")
	f.load(node, "soak", "--conns", "200", "--profile", "slow", "--slow-bytes", "20000", "--rate", "1000/s", "--size", "9000", "--for", "2m",
		"--allow-loss", "--allow-invalid")
}
