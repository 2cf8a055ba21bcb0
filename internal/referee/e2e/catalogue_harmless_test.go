//go:build e2e && long

package e2e

import (
	"fmt"
	random "math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"syscall"
	"time"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func harmlessScenarios() []scenario {
	return slices.Concat(harmlessPeople(), harmlessClients(), harmlessServices(), harmlessOperations())
}

func leaving(selects func(*phone) bool, how absence, away time.Duration) func(*site) {
	return func(s *site) { s.affect(selects, func(p *phone) { p.leave(how, away) }) }
}

func mostUsers(p *phone) bool { return p.index%5 > 0 }

func onDevice(d device, share float64) func(*phone) bool {
	return func(p *phone) bool { return p.device == d && random.Float64() < share }
}

// victimsArrive lets the victims connect for the first time, if they were equipped with victimsWait.
func victimsArrive(s *site) { s.change(s.isVictim, func(h *habits) { h.frozen = false }) }

func victimsWait(change func(*phone)) func(*site, *phone) {
	return func(s *site, p *phone) {
		if s.isVictim(p) {
			p.habits.frozen = true
			change(p)
		}
	}
}

func usedBriefly(p *phone) {
	p.habits.life = 15 * time.Second
	p.habits.away = longAbsence
	p.habits.ending = suspending
}

func harmlessPeople() []scenario {
	return []scenario{
		when("night-lull", slow, func(s *site) {
			s.silent.Store(true)
			leaving(mostUsers, closing, time.Hour)(s)
		}),
		when("morning-ramp", slow, victimsArrive).among(victimsWait(func(*phone) {})),
		when("lids-close", sudden, leaving(onDevice(laptop, 0.6), vanishing, time.Hour)),
		when("office-goes-home", 0, leaving(func(p *phone) bool { return p.index < 15 }, vanishing, time.Hour)).among(func(_ *site, p *phone) {
			if p.index < 15 {
				p.network = firstOffice + 3
				p.subnet = 0
			}
		}),
		when("laptops-wake-with-expired-tokens", 0, victimsArrive).among(victimsWait(func(p *phone) { p.expired = true })),
		when("campaign", slow, victimsArrive).among(victimsWait(usedBriefly)),
		when("webinar-ends", sudden, leaving(mostUsers, closing, time.Hour)),
		when("meetings-at-the-full-hour", reporting|sudden, victimsArrive).among(victimsWait(func(*phone) {})),
		when("phone-app", slow, victimsArrive).among(victimsWait(func(p *phone) {
			usedBriefly(p)
			p.version = "phone/1"
			p.transport = "ws"
		})),
	}
}

func harmlessClients() []scenario {
	first := func(p *phone) bool { return p.index == 0 }
	return []scenario{
		when("connection-for-each-page", 0, victimsArrive).among(victimsWait(func(p *phone) {
			p.transport = "sse"
			p.habits.life = 3 * time.Second
			p.habits.away = 300 * time.Millisecond
		})),
		when("tabs-reload", sudden, leaving(onDevice(tab, 1), closing, 500*time.Millisecond)),
		when("background-tabs-acknowledge-late", storing, func(*site) {}).among(func(s *site, p *phone) {
			acknowledged := time.Now().Add(-random.N(time.Minute))
			p.habits.noAcks = s.isVictim(p)
			p.habits.survives = func(l *link) bool {
				if time.Since(acknowledged) > time.Minute {
					acknowledged = time.Now()
					l.send(ws.OpText, fmt.Appendf(nil, `{"type":"ack","pos":%q}`, p.pos))
				}
				return true
			}
		}),
		when("new-version", slow, func(s *site) { s.reconnect(everyone, func(h *habits) { h.release = "app/9" }) }),
		when("stale-tab", sudden, func(s *site) { s.reconnect(first, withClaim("exp", in(-time.Hour))) }),
		when("breakpoint", sudden, func(s *site) { s.change(first, freeze) }),
		when("tunnels", slow, leaving(onDevice(mobile, 0.5), vanishing, 15*time.Second)),
		when("wifi-to-mobile", reporting|slow, func(s *site) {
			s.affect(onDevice(mobile, 0.5), func(p *phone) {
				until := time.Now().Add(3 * time.Second)
				p.set(func(h *habits) { h.reaches = func() bool { return time.Now().After(until) } })
				p.drop()
			})
		}),
		when("page-drops-its-first-socket", reporting|slow, func(s *site) {
			s.affect(everyone, func(p *phone) {
				p.drop()
				time.AfterFunc(time.Second, p.drop)
			})
		}),
		when("crawlers", 0, func(s *site) {
			repeat(s.ctx, 5, func() {
				if response, err := http.Get("http://" + s.fleet[1].clients + "/connect"); err == nil {
					response.Body.Close()
				}
			})
		}),
		when("tokens-of-another-installation", 0, func(s *site) {
			repeat(s.ctx, 2, func() {
				i := random.IntN(10_000)
				stranger := &phone{w: s.world, index: i, user: fmt.Sprint("shop:staging", i), home: s.fleet[i%3], network: 40, subnet: byte(i)}
				if l, err := stranger.dial(); err == nil {
					defer l.socket.Close()
					_, _ = l.request("token="+stranger.token(habits{wrongKey: true}, false), "sse") // it is refused
				}
			})
		}),
		when("forged-reports", 0, func(s *site) {
			repeat(s.ctx, 50, func() {
				post("http://"+s.fleet[1].clients+"/connect?report=1", fmt.Sprintf(`{"stage":%q,"reason":"error","id":"%d"}`, pushdapi.ReportStages()[random.IntN(4)], random.Int()))
			})
		}),
		when("satellite", 0, victimsArrive).among(victimsWait(func(p *phone) { p.roundTrip = 600 * time.Millisecond })),
	}
}

func harmlessServices() []scenario {
	return []scenario{
		when("proxies-reload", proxied, func(s *site) {
			for i := 0; i < 4 && pause(s.ctx, 10*time.Second); i++ {
				s.startProxy(i, "2m")
			}
		}),
		when("proxy-replaced", proxied, func(s *site) {
			s.startProxy(4, "2m")
			pause(s.ctx, 3*time.Second)
			s.retired.Store(true)
			s.proxies[0].Kill()
		}),
		when("connections-end-after-a-minute", proxied|slow, func(s *site) {
			s.affect(everyone, func(p *phone) {
				p.drop()
				s.every(time.Minute, p.drop)
			})
		}),
		when("each-poll-reaches-another-node", proxied|roaming, func(s *site) {
			s.affect(s.isVictim, func(p *phone) {
				p.set(func(h *habits) {
					h.header = "Connection: close\r\n"
					h.reaches = func() bool {
						p.returned.Store(true) // so it polls again at once
						return true
					}
				})
				p.drop()
			})
		}).among(victimsUse("poll", 1)),
		when("scanners", 0, func(s *site) {
			repeat(s.ctx, 10, s.scan)
			s.every(time.Second, func() {
				if socket, err := net.Dial("tcp", s.fleet[1].clients); err == nil {
					socket.Close()
				}
			})
		}),
		when("deployment-pauses-the-back-end", 0, func(s *site) {
			s.silent.Store(true)
			pause(s.ctx, 15*time.Second)
			s.silent.Store(false)
		}),
		when("broadcast-hot-room-and-job", 0, func(s *site) {
			_, err := s.fleet[0].api.Broadcast(s.ctx, pushdapi.Send{Data: []byte("{}")})
			s.must(err)
			repeat(s.ctx, 20, func() { s.sendToGroup(s.phones[0].groups[0]) })
			repeat(s.ctx, 30, s.sendToOfflineUser)
		}),
		when("application-without-users", 0, func(s *site) {
			repeat(s.ctx, 10, func() { s.send(nil, pushdapi.Send{User: "admin:nobody"}, nil, 100) })
		}),
		when("feature-turned-off", 0, func(s *site) {
			s.edit.Store(new(func(_ *phone, m *pushdapi.Send) {
				if random.IntN(10) > 0 {
					*m = pushdapi.Send{}
				}
			}))
		}),
		when("back-end-clock-is-wrong", 0, func(s *site) {
			s.edit.Store(new(func(_ *phone, m *pushdapi.Send) { m.EventTime = time.Now().Add(-time.Minute).UnixMilli() }))
		}),
		when("events-are-seconds-old", 0, func(s *site) {
			s.edit.Store(new(func(_ *phone, m *pushdapi.Send) {
				m.EventTime = time.Now().Add(-time.Second - random.N(2*time.Second)).UnixMilli()
			}))
		}),
		when("cdn-refuses-the-test-login", 0, func(s *site) {
			s.watchThrough(func() {})
		}),
		when("balancer-cannot-hairpin", 0, func(s *site) {
			s.watchThrough(func() { pause(s.ctx, 10*time.Second) })
		}),
		when("api-token-rotated", 0, func(s *site) {
			s.publishWith("old")
			pause(s.ctx, 40*time.Second)
			s.publishWith("new")
			s.operate("keeper", "tokens", "remove", "old")
		}),
	}
}

// watchThrough makes the test logins use a proxy that works for 15 s, and then runs fail for each of them.
func (s *site) watchThrough(fail func()) {
	began, proxy := time.Now(), httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.fleet[0].clients})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if time.Since(began) < 15*time.Second {
			proxy.ServeHTTP(w, r)
			return
		}
		fail()
		w.WriteHeader(http.StatusForbidden)
	}))
	s.t.Cleanup(server.Close)
	s.operate("knob", "set", "check.urls", server.URL)
}

// recoveryMax covers the clients' longest backoff, and the time for which a served user still counts as hurt.
const recoveryMax = 75 * time.Second

func harmlessOperations() []scenario {
	return []scenario{
		when("drain", direct, func(s *site) {
			s.fleet[1].closed.Store(true)
			_, err := s.fleet[1].api.Drain(s.ctx, pushdapi.DrainOrder{Rate: 100})
			s.must(err)
		}),
		when("rolling-restart-with-the-keeper", direct|nodesDown, func(s *site) {
			for i := range s.nodes {
				s.restart(i, syscall.SIGTERM)
			}
		}),
		when("live-upgrade", 0, func(s *site) {
			for _, n := range s.fleet {
				s.upgrade(n)
			}
		}),
		when("after-a-hung-proxy", proxied|aftermath, func(s *site) {
			s.stall(s.proxies[0], 45*time.Second)
			pause(s.ctx, recoveryMax)
		}),
		when("after-refused-logins", sudden|aftermath, func(s *site) {
			s.reconnect(s.isVictim, func(h *habits) { h.wrongKey = true })
			pause(s.ctx, 45*time.Second)
			s.change(s.isVictim, func(h *habits) { h.wrongKey = false })
			pause(s.ctx, recoveryMax)
		}),
		when("new-node", 0, func(s *site) { s.launch(3, s.newNode(3)) }),
		when("load-test-ends", 0, func(s *site) {
			for i := range 400 {
				go s.idleClient(&phone{w: s.world, index: i, user: fmt.Sprint("shop:load", i), home: s.fleet[i%3], network: 40}, 45*time.Second)
				pause(s.ctx, 10*time.Millisecond)
			}
		}),
		when("idle-nodes-go-dark", direct|sticky|nodesDown, func(s *site) {
			go s.stall(s.processes[1], time.Hour)
			s.stall(s.processes[2], time.Hour)
		}).among(func(s *site, p *phone) { p.home = s.fleet[0] }),
	}
}
