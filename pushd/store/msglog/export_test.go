package msglog

const SubjectPause = subjectPause

func (w *Writer) Idle() bool { return w.waiting() == 0 && w.bytes.Load() == 0 }
