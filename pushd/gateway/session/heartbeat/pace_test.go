package heartbeat

import "testing"

func TestADeadlyStepIsTriedAgain(t *testing.T) {
	var l lesson
	for i := range 1000 { // one in ten dies anyway
		l.note(2, i%10 != 9, 0)
	}
	for range lessonDeaths {
		l.note(3, false, 5)
	}
	if l.offer != 2 || l.most(6) != 2 || l.most(5+lessonMS) < 3 {
		t.Errorf("%+v", l)
	}
}
