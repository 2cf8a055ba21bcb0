// Package users imitates the users of an application. They log in with tokens, have rooms, get messages, leave and
// resume, and a ledger checks every delivery. "pushctl bench users" runs them.
package users

import (
	"math/rand/v2"
	"strconv"
	"time"
)

// The workload. Each interval is a mean, for one user or room.
const (
	roomsPerUser = 3
	roomSize     = 20
	messageBytes = 200

	directEvery = 100 * time.Second
	storedEvery = 1000 * time.Second
	roomEvery   = 500 * time.Second
	leaveEvery  = 1000 * time.Second
	awayFor     = 3 * time.Second
)

// population names the users, and seats them in rooms. Each user has a seat in each of roomsPerUser layers of rooms.
type population struct {
	prefix string                // differs between runs, so that no run gets the stored messages of an earlier one
	seatOf [roomsPerUser][]int32 // by user
	userAt [roomsPerUser][]int32 // by seat
}

func newPopulation(prefix string, users int, rng *rand.Rand) *population {
	p := &population{prefix: prefix}
	for layer := range roomsPerUser {
		p.seatOf[layer], p.userAt[layer] = make([]int32, users), make([]int32, users)
		for seat, user := range rng.Perm(users) {
			p.seatOf[layer][user], p.userAt[layer][seat] = int32(seat), int32(user)
		}
	}
	return p
}

// room is one room of a layer.
type room struct{ layer, number int32 }

func (p *population) size() int { return len(p.seatOf[0]) }

func (p *population) roomsPerLayer() int { return (p.size() + roomSize - 1) / roomSize }

func (p *population) userName(user int) string { return p.prefix + "user-" + strconv.Itoa(user) }

func (p *population) roomName(r room) string {
	return p.prefix + "room-" + strconv.Itoa(int(r.layer)+roomsPerUser*int(r.number))
}

func (p *population) members(r room) []int32 {
	first := int(r.number) * roomSize
	return p.userAt[r.layer][first:min(first+roomSize, p.size())]
}

// groups returns the user's private group and rooms.
func (p *population) groups(user int) []string {
	names := []string{p.prefix + "private-" + strconv.Itoa(user)}
	for layer, seats := range p.seatOf {
		names = append(names, p.roomName(room{int32(layer), seats[user] / roomSize}))
	}
	return names
}
