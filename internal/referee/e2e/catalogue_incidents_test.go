//go:build e2e && long

package e2e

import (
	"crypto/tls"
	"fmt"
	"maps"
	random "math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// incidentScenarios come from public post-mortems and bug reports of real-time services.
func incidentScenarios() []scenario {
	return slices.Concat(proxyIncidents(), networkIncidents(), loginIncidents(), clientIncidents(), nodeIncidents(), backEndIncidents(), reportedIncidents())
}

func when(name string, traits trait, begin func(*site)) scenario {
	return scenario{name: name, traits: traits, begin: begin}
}

func (sc scenario) among(equip func(*site, *phone)) scenario {
	sc.equip = equip
	return sc
}

func cutOff(h *habits)      { h.loss = 1 }
func freeze(h *habits)      { h.frozen = true }
func unreachable(h *habits) { h.reaches = func() bool { return false } }
func crash(h *habits)       { h.survives = func(*link) bool { return false } }

func withClaim(name string, value func() any) func(*habits) {
	return func(h *habits) { h.claims = func(claims map[string]any) { claims[name] = value() } }
}

func in(d time.Duration) func() any { return func() any { return time.Now().Add(d).Unix() } }

// victimsUse gives the victims a transport and a client of their own.
func victimsUse(transport string, versions int) func(*site, *phone) {
	return func(s *site, p *phone) {
		if s.isVictim(p) {
			p.transport = transport
			p.version = fmt.Sprint("other/", p.index%versions)
		}
	}
}

// victimsInOneNetwork puts the victims into as many adjacent subnets as the other networks have.
func victimsInOneNetwork(s *site, p *phone) {
	if s.isVictim(p) {
		p.network = firstCarrier + 2
	}
}

func proxyIncidents() []scenario {
	return []scenario{
		when("proxy-hangs", proxied, func(s *site) { s.stall(s.proxies[0], time.Hour) }),
		when("proxies-take-no-connections", proxied, func(s *site) { s.discard("tcp dport 80 tcp flags == syn") }),
		when("proxy-lags", proxied, func(s *site) {
			for lag := time.Second; pause(s.ctx, 200*time.Millisecond); lag += lag / 20 {
				s.stall(s.proxies[0], lag)
			}
		}),
		when("proxy-buffers-sse", roaming, func(s *site) { s.reconnect(s.isVictim, func(h *habits) { h.buffered = true }) }).among(victimsUse("sse", 1)),
		when("idle-timeout-below-heartbeat", proxied, func(s *site) {
			for i := range 4 {
				s.startProxy(i, "3s")
			}
		}),
		when("proxies-know-one-node", proxied, func(s *site) {
			for i := range 4 {
				s.startProxy(i, "2m", "maxconn 60", "disabled", "disabled")
			}
		}),
		when("proxies-die-in-turn", proxied|tight, func(s *site) {
			for i, wait := range []time.Duration{0, 45 * time.Second, 45 * time.Second} {
				pause(s.ctx, wait)
				s.proxies[i].Kill()
			}
		}),
		when("proxy-drops-upgrade", 0, func(s *site) {
			s.reconnect(s.isVictim, func(h *habits) { h.header = "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n" })
		}).among(victimsUse("stream", 1)),
		when("balancer-keeps-one-full-node", proxied, func(s *site) {
			s.setOn(s.fleet[0], "conns.max", "150")
			for i := range 4 {
				s.startProxy(i, "2m", "", "disabled", "disabled")
			}
		}),
		when("balancer-lets-a-third-back", sudden, func(s *site) {
			s.change(func(p *phone) bool { return p.index%3 > 0 }, unreachable)
			s.affect(everyone, (*phone).drop)
		}),
	}
}

func networkIncidents() []scenario {
	const fromSecondNode = "ip saddr 127.0.1.2 tcp sport 7400"
	return []scenario{
		when("carrier-in-a-dozen-subnets", direct|sudden, func(s *site) { s.change(s.isVictim, cutOff) }).among(func(s *site, p *phone) {
			p.network = firstCarrier
			p.subnet = byte(p.index%12*4 + 1 + p.index/12%3)
			if s.isVictim(p) {
				p.subnet &^= 3
			}
		}),
		when("network-of-a-young-fleet", direct|sudden|young, func(s *site) { s.change(s.isVictim, cutOff) }).among(victimsInOneNetwork),
		when("half-the-packets-lost", direct, func(s *site) {
			s.change(func(p *phone) bool { return p.index%5 == 0 }, func(h *habits) { h.loss = 0.5 })
		}),
		when("large-packets-vanish", direct, func(s *site) {
			s.discard("ip daddr 127.%d.0.0/16 meta length > 1400", firstCarrier+2)
			s.enlarge(func(*pushdapi.Send) int { return 2000 })
		}).among(victimsInOneNetwork),
		when("node-loses-packets", direct, func(s *site) {
			for i := 0; i < 9 && pause(s.ctx, 6*time.Second); i++ {
				s.discard("%s numgen random mod 10 == 0", fromSecondNode)
			}
		}),
		when("node-egress-choked", 0, func(s *site) { s.discard("%s limit rate over 3 kbytes/second", fromSecondNode) }),
		when("port-blocked", 0, (*site).blockPort),
		when("no-new-connections", direct|sudden, func(s *site) { s.change(everyone, unreachable) }),
		when("all-cut-off", direct|sudden, func(s *site) { s.change(everyone, cutOff) }),
	}
}

func (s *site) blockPort() { s.discard("ip daddr %s tcp dport 7400", host(1)) }

// enlarge adds some bytes to each message.
func (s *site) enlarge(bytes func(*pushdapi.Send) int) {
	s.edit.Store(new(func(_ *phone, m *pushdapi.Send) {
		m.Data = fmt.Appendf(m.Data[:len(m.Data)-1], `,"more":"%s"}`, strings.Repeat("x", bytes(m)))
	}))
}

func loginIncidents() []scenario {
	return []scenario{
		when("token-service-down", sudden, func(s *site) { // each client tries its old token once
			s.change(everyone, func(h *habits) {
				var tried atomic.Bool
				withClaim("exp", in(-time.Minute))(h)
				h.reaches = func() bool { return !tried.Swap(true) }
			})
		}),
		when("upgrade-refuses-an-issuer", slow, func(s *site) {
			for _, n := range s.fleet {
				s.write(filepath.Join(n.Dir, "pushd.toml"), "[auth.jwt]\nissuer = \"first\"\n")
				s.upgrade(n)
			}
			s.reconnect(s.isVictim, withClaim("iss", func() any { return "second" }))
		}),
		when("unknown-key", 0, func(s *site) { s.reconnect(s.isVictim, func(h *habits) { h.wrongKey = true }) }),
		when("wrong-secret-behind-proxies", proxied|sudden, func(s *site) {
			s.change(everyone, func(h *habits) { h.wrongKey = true })
			s.affect(s.isVictim, (*phone).drop)
		}),
		when("new-key-while-the-key-url-is-down", keyURL, func(s *site) {
			s.webhook.Store(http.StatusBadGateway)
			s.reconnect(s.isVictim, func(h *habits) { h.signer = `{"alg":"EdDSA","kid":"new"}` })
		}),
		when("issuer-clock-drifts", 0, func(s *site) { s.reconnect(s.isVictim, withClaim("nbf", in(time.Minute))) }),
		when("tokens-live-for-seconds", 0, func(s *site) { s.reconnect(s.isVictim, withClaim("exp", in(-7*time.Second))) }), // the leeway is 10 s
		when("tokens-outgrow-the-limit", slow, func(s *site) {
			s.reconnect(s.isVictim, withClaim("roles", func() any { return strings.Repeat("x", 18<<10) }))
		}),
		when("release-never-renews-its-token", slow, func(s *site) { s.reconnect(s.isVictim, withClaim("exp", in(-time.Minute))) }).among(victimsUse("ws", 1)),
		when("origin-forgotten", 0, func(s *site) {
			s.reconnect(inSmallApp, func(h *habits) {
				h.header = "Origin: https://chat.example\r\n"
				h.buffered = true // the browser hides the response
				h.patience = time.Millisecond
			})
		}).among(func(_ *site, p *phone) {
			if inSmallApp(p) {
				p.transport = "sse"
			}
		}),
		when("wrong-certificate", direct, func(s *site) {
			s.affect(s.isVictim, func(p *phone) {
				p.set(func(h *habits) { h.reaches = p.trustsCertificate })
				p.drop()
			})
		}),
		when("group-permission-lost", slow, func(s *site) { s.reconnect(s.isVictim, func(h *habits) { h.noRights = true }) }),
	}
}

func (p *phone) trustsCertificate() bool {
	from := &net.TCPAddr{IP: net.IPv4(127, p.network, p.subnet, byte(1+p.index%100))}
	socket, err := tls.DialWithDialer(&net.Dialer{LocalAddr: from}, "tcp", host(p.index%3)+":7443", &tls.Config{ServerName: "other.example"})
	return err == nil && socket.Close() == nil
}

func clientIncidents() []scenario {
	return []scenario{
		when("browser-fails-at-every-message", 0, func(s *site) { s.change(s.isVictim, crash) }).among(victimsUse("ws", 1)),
		when("message-crashes-a-room", sudden, func(s *site) { s.change(func(p *phone) bool { return p.index >= s.users-s.roomSize }, crash) }),
		when("release-stops-reading", 0, func(s *site) { s.change(s.isVictim, freeze) }).among(victimsUse("ws", 1)),
		when("three-releases-stop-reading", sudden, func(s *site) { s.change(s.isVictim, freeze) }).among(victimsUse("ws", 3)),
		when("release-reconnects-without-reading", slow, func(s *site) {
			s.reconnect(s.isVictim, func(h *habits) {
				h.release = "app/9"
				h.buffered = true
				h.patience = 3 * time.Second
			})
		}),
		when("position-sticks", sudden|unrecorded, func(s *site) { s.affect(s.isVictim, (*phone).keepPosition) }).among(func(s *site, p *phone) {
			if s.isVictim(p) {
				p.transport = "sse"
				time.AfterFunc(random.N(30*time.Second), func() { s.every(30*time.Second, p.drop) })
			}
		}),
		when("release-leaks-connections", direct, func(s *site) {
			s.setKnob("conns.max", "300")
			repeat(s.ctx, 30, func() { s.idleClient(s.phones[random.IntN(s.users)], time.Hour) })
		}),
		when("release-leaks-subscriptions", sudden|unrecorded, func(s *site) {
			s.setKnob("conn.groups_max", "64") // the leak would take minutes to reach the default
			s.reconnect(s.isVictim, func(h *habits) {
				withClaim("binds", func() any { return []string{"shop:*", "chat:*"} })(h)
				h.survives = func(l *link) bool {
					for range 40 {
						l.send(ws.OpText, fmt.Appendf(nil, `{"type":"bind","group":"shop:leak%d"}`, random.IntN(500)))
					}
					return true
				}
			})
		}),
		when("release-stops-acknowledging", sudden|storing|unrecorded, func(s *site) { s.change(inSmallApp, func(h *habits) { h.noAcks = true }) }),
		when("release-never-subscribes", sudden|noticed, func(s *site) { s.reconnect(everyone, func(h *habits) { h.noGroups = true }) }),
	}
}

// keepPosition makes a client always resume where it does next.
func (p *phone) keepPosition() {
	var pos string
	var groupsPos map[string]string
	p.set(func(h *habits) {
		h.reaches = func() bool {
			if groupsPos == nil {
				pos, groupsPos = p.pos, p.groupsPos
			}
			p.pos = pos
			p.groupsPos = maps.Clone(groupsPos)
			return true
		}
	})
}

// idleClient opens a further connection of a user, which only answers pings.
func (s *site) idleClient(p *phone, life time.Duration) {
	l, err := p.dial()
	if err != nil {
		return
	}
	defer l.socket.Close()
	l.isWebSocket = true
	time.AfterFunc(life, l.hangUp)
	body, err := l.request("token="+p.token(habits{}, false), "ws")
	for text, isPing := []byte(nil), false; err == nil; text, isPing, err = l.next(body) {
		if isPing {
			l.send(ws.OpPong, text)
		}
	}
}

func nodeIncidents() []scenario {
	pausing := func(runs, stops time.Duration) func(*site) {
		return func(s *site) {
			for pause(s.ctx, runs) {
				s.stall(s.processes[1], stops)
			}
		}
	}
	return []scenario{
		when("node-lacks-descriptors", unrecorded, func(s *site) {
			// In the node's own group, this needs no CAP_SYS_RESOURCE.
			s.run("setpriv", "--keep-groups", fmt.Sprint("--regid=", firstGroup+1), "prlimit", "--nofile=80:80", fmt.Sprint("--pid=", s.processes[1].Cmd.Process.Pid))
		}),
		when("node-pauses", starving, pausing(7*time.Second, 3*time.Second)),
		when("node-hangs", unrecorded, pausing(0, time.Hour)),
		when("node-lacks-cpu", starving|unrecorded, pausing(5*time.Millisecond, 700*time.Millisecond)),
		when("node-blocks-on-its-log", unrecorded, func(s *site) {
			s.logsStuck.Store(true)
			s.every(20*time.Millisecond, func() { s.setOn(s.fleet[1], "recorder.bundles_max", fmt.Sprint(20+random.IntN(20))) }) // each is logged
			_, _ = s.logs[1].Write(make([]byte, 1<<20))                                                                          // blocks until the test ends
		}),
		when("node-keeps-crashing", direct|unrecorded, func(s *site) {
			for wait := time.Duration(0); pause(s.ctx, wait); wait = 37 * time.Second {
				s.restart(1, syscall.SIGKILL)
			}
		}),
		when("member-cut-off", direct, func(s *site) {
			s.separate(0, 2)
			s.separate(1, 2)
		}),
		when("node-serves-alone", direct|unrecorded, func(s *site) { s.restart(1, syscall.SIGTERM, "--keeper", "off") }),
		when("links-lose-packets", 0, func(s *site) {
			s.discard("tcp dport 7405 numgen random mod 5 == 0")
			s.discard("tcp sport 7405 numgen random mod 5 == 0")
		}),
		when("link-gets-slower", 0, func(s *site) { s.discard("ip saddr %s tcp sport 7405 limit rate over 4 kbytes/second", host(1)) }),
		when("two-nodes-lose-each-other", storing, func(s *site) { s.separate(0, 2) }),
		when("keeper-lost-and-node-restarts", direct|unrecorded, func(s *site) {
			s.stop(0, syscall.SIGKILL)
			s.restart(1, syscall.SIGTERM)
		}),
		when("two-nodes-lose-the-only-member", unrecorded, func(s *site) { s.stall(s.processes[0], time.Hour) }),
		when("two-replicas-gone", direct|replicated, func(s *site) {
			s.stop(1, syscall.SIGKILL)
			s.stop(2, syscall.SIGKILL)
		}),
		when("disks-fill", replicated|unrecorded, func(s *site) {
			for _, n := range s.fleet {
				testlan.Fill(s.t, filepath.Join(n.Dir, "state"))
			}
		}),
		when("replay-window-too-short", 0, func(s *site) { s.setKnob("replay.ttl", "0s") }).among(func(s *site, p *phone) {
			if s.isVictim(p) {
				p.habits.life = 4 * time.Second
				p.habits.away = 4 * time.Second
			}
		}),
	}
}

func backEndIncidents() []scenario {
	return []scenario{
		when("api-token-revoked", 0, func(s *site) {
			s.publishWith("chat")
			pause(s.ctx, 10*time.Second)
			s.operate("keeper", "tokens", "remove", "chat")
		}),
		when("payloads-outgrow-the-limit", 0, func(s *site) {
			began := time.Now()
			s.enlarge(func(*pushdapi.Send) int {
				return map[bool]int{true: 70_000}[random.N(4*time.Minute) < time.Since(began)]
			})
		}),
		when("rate-limit", 0, func(s *site) { s.setKnob("app.shop.publish_rate_max", "10") }),
		when("api-path-congested", 0, func(s *site) {
			s.edit.Store(new(func(to *phone, m *pushdapi.Send) {
				if to != nil && s.isVictim(to) {
					s.crawl(m)
				}
			}))
		}),
		when("group-flooded", 0, func(s *site) {
			s.change(inSmallApp, func(h *habits) { h.readPause = 100 * time.Millisecond })
			repeat(s.ctx, 40, func() { s.sendToGroup(s.phones[s.users-1].groups[0]) })
		}),
		when("job-bans-users", 0, func(s *site) {
			s.affect(inSmallApp, func(p *phone) { _, _ = s.fleet[0].api.BarUser(s.ctx, p.user, time.Hour) }) // it also bans a user who is offline
		}),
		when("webhook-hangs", hooked|unrecorded, func(s *site) { s.webhook.Store(0) }),
		when("webhook-fails", hooked|unrecorded, func(s *site) { s.webhook.Store(http.StatusBadGateway) }),
		when("port-blocked-and-bad-publishes", 0, func(s *site) {
			s.blockPort()
			s.edit.Store(new(func(to *phone, m *pushdapi.Send) {
				if to != nil && inSmallApp(to) {
					m.Class = "urgent"
				}
			}))
		}),
		when("node-dead-and-webhook-rejects", direct|hooked|unrecorded, func(s *site) {
			s.webhook.Store(http.StatusUnauthorized)
			s.stop(1, syscall.SIGKILL)
		}),
		when("publisher-falls-behind", 0, func(s *site) {
			s.edit.Store(new(func(_ *phone, m *pushdapi.Send) {
				if members := s.members[m.Group]; members != nil && members[0].index < s.users*3/10 {
					_, _ = s.fleet[0].api.Send(s.ctx, pushdapi.Send{Group: m.Group, Data: []byte(`{"n":0}`)}) // an old message again
					pause(s.ctx, 40*time.Second)
				}
			}))
		}),
		when("publisher-stops", noticed|unrecorded, func(s *site) { s.silent.Store(true) }),
		when("groups-renamed", noticed, func(s *site) {
			s.edit.Store(new(func(_ *phone, m *pushdapi.Send) { m.Group = strings.Replace(m.Group, "room", "channel", 1) }))
		}),
	}
}

// reportedIncidents leave no evidence on the nodes, unless the clients or the back end give it.
func reportedIncidents() []scenario {
	return []scenario{
		when("handler-throws", reporting, func(s *site) { s.change(s.isVictim, func(h *habits) { h.throws = true }) }).among(victimsUse("ws", 1)),
		when("token-service-slow", reporting, func(s *site) {
			s.reconnect(s.isVictim, func(h *habits) {
				h.stage = "token"
				h.reaches = func() bool { return !pause(s.ctx, 10*time.Second) } // the attempt times out
			})
		}),
		when("policy-forbids-the-gateway", reporting|slow, func(s *site) { s.reconnect(s.isVictim, unreachable) }).among(victimsUse("ws", 1)),
		when("edge-firewall", reporting|sudden, func(s *site) { s.reconnect(func(p *phone) bool { return p.index%10 < 3 }, unreachable) }),
		when("back-end-queue-backs-up", unrecorded, func(s *site) {
			secret := s.operate("keeper", "tokens", "add", "orders", "--role", "publish", "--event-age-max", "2s")
			api := pushdapi.New("http://"+host(0)+":7403", pushdapi.Options{Token: secret})
			pause(s.ctx, time.Second) // until the nodes have it
			began := time.Now()
			s.edit.Store(new(func(_ *phone, m *pushdapi.Send) {
				m.EventTime = began.Add(time.Since(began) / 2).UnixMilli()
				_, _ = api.Send(s.ctx, *m) // the clients' records show a failure
				*m = pushdapi.Send{}
			}))
		}),
	}
}
