package router

import (
	"errors"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/push"
)

// ErrLoginEnded refuses a token whose login is banned.
var ErrLoginEnded = errors.New("the back end has ended the login of this token (sid); log in again")

// loginPrefix begins the Order.Group of a ban on one login. No group has a control character in its name, so builds
// up to 0.4.0 keep such an order and pass it on, without any effect on their clients.
const loginPrefix = "\x00login "

func loginGroup(login push.Login) string { return loginPrefix + strconv.FormatUint(uint64(login), 16) }

// LoginBan returns the order that bans one login of a user. The caller sets its duration.
func LoginBan(user string, login push.Login) Order {
	return Order{User: user, Group: loginGroup(login)}
}

// IsBan reports whether an order bans a user or one of their logins. Other orders are membership overrides.
func (o Order) IsBan() bool { return isBan(o.Group) }

func isBan(group string) bool { return group == "" || isLoginBan(group) }

func isLoginBan(group string) bool { return strings.HasPrefix(group, loginPrefix) }

// Login returns the login that an order bans, or 0.
func (o Order) Login() push.Login {
	if !isLoginBan(o.Group) {
		return 0
	}
	login, _ := strconv.ParseUint(o.Group[len(loginPrefix):], 16, 64) // loginGroup has written it
	return push.Login(login)
}

// LoginEnded reports whether a login of a user is banned.
func (o *Orders) LoginEnded(user string, login push.Login) bool {
	if login == 0 || !o.Any() {
		return false
	}
	return o.KeptOut([]string{user}, loginGroup(login))
}
