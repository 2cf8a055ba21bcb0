#!/bin/sh
# Runs Go's compiler or linker with less garbage collection, for "go test -toolexec". The tests link hundreds of
# programs, and this saves a third of that time. Setting GOGC for the whole run would also change the tested code.
case $1 in
*/link) export GOGC=off GOMEMLIMIT=1GiB ;;
*) export GOGC=400 ;;
esac
exec nice -n 5 "$@" # running tests have deadlines, and a build has none
