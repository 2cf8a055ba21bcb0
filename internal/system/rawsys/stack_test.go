package rawsys

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestAnswersArriveAtEachStackDepth makes each call with addresses of its own
// stack, from wherever a young stack may have to grow: were it to move between
// the taking of an address and the call, the answer would land in freed memory.
func TestAnswersArriveAtEachStackDepth(t *testing.T) {
	a, b := pair(t)
	ln, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(ln)
	if err := unix.Bind(ln, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := unix.Listen(ln, 8); err != nil {
		t.Fatal(err)
	}
	to, err := unix.Getsockname(ln)
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewPoller(1)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if err := p.Add(a, unix.EPOLLOUT, 5); err != nil {
		t.Fatal(err)
	}
	for name, call := range map[string]func(*Budget) bool{
		"Getsockopt": func(budget *Budget) bool {
			var v [2]int32 // asked for more than the kernel has, so that both answers show
			n, err := budget.Getsockopt(a, unix.SOL_SOCKET, unix.SO_TYPE, unsafe.Pointer(&v), uint32(unsafe.Sizeof(v)))
			return err == nil && n == 4 && v[0] == unix.SOCK_STREAM
		},
		"Write, Read": func(budget *Budget) bool {
			out, in := [8]byte{'g', 'o'}, [8]byte{}
			n, err := budget.Send(a, out[:])
			m, err2 := budget.Read(b, in[:])
			return err == nil && err2 == nil && n == 8 && m == 8 && in == out
		},
		"epoll_wait": func(budget *Budget) bool {
			var ev [1]unix.EpollEvent
			n, err := budget.epollPoll(p.epfd, ev[:])
			return err == nil && n == 1 && Data(&ev[0]) == 5
		},
		"Accept4": func(budget *Budget) bool {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
			if err != nil || unix.Connect(fd, to) != nil {
				return false
			}
			defer unix.Close(fd)
			var sa unix.RawSockaddrAny
			got, err := budget.Accept4(ln, &sa, unix.SOCK_CLOEXEC)
			unix.Close(got)
			return err == nil && sa.Addr.Family == unix.AF_INET
		},
	} {
		t.Run(name, func(t *testing.T) {
			for depth := range 400 {
				for _, raw := range []int{0, Turn} {
					ok := make(chan bool)
					go func() { ok <- deeper(depth, &Budget{left: raw}, call) }() // a stack of its own
					if !<-ok {
						t.Errorf("%d frames down with %d raw calls left: the answer is lost", depth, raw)
					}
				}
			}
		})
	}
}

//go:noinline
func deeper(n int, b *Budget, f func(*Budget) bool) bool {
	if n == 0 {
		return f(b)
	}
	return deeper(n-1, b, f)
}

// TestAddressesBecomeNumbersInTheCall holds the rule that makes it impossible:
// an address becomes a number only in the argument list of a function written
// in assembly, where the compiler keeps what it points to, and checks no stack.
func TestAddressesBecomeNumbersInTheCall(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	may := map[string]bool{"Syscall": true, "Syscall6": true, "RawSyscall": true, "RawSyscall6": true, "NewFile": true}
	calls, set := 0, token.NewFileSet()
	for _, name := range files {
		file, err := parser.ParseFile(set, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if fun, ok := call.Fun.(*ast.SelectorExpr); ok && may[fun.Sel.Name] {
				calls++
				return false
			}
			if fun, ok := call.Fun.(*ast.Ident); ok && fun.Name == "uintptr" {
				t.Errorf("%s: uintptr(…) outside the arguments of a system call", set.Position(call.Pos()))
			}
			return true
		})
	}
	if calls == 0 {
		t.Error("no system calls found")
	}
}
