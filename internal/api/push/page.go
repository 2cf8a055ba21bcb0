package push

// PageMax limits the messages that one page of a history is asked for.
const PageMax = 1000
