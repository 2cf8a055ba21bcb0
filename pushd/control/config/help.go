package config

const helpHead = `pushd: push gateway for WebSocket, server-sent events, streams and long poll

usage: pushfleetd [flags]               serve until SIGTERM or ctrl-C
       pushfleetd check-config [flags]  validate and print the configuration
       pushfleetd sample-config [env]   print a sample file or environment
       pushfleetd sample-config schema  print the file's JSON Schema
       pushfleetd version

The program is also installed as pushd, which is a builtin of bash and zsh.
`

const helpTail = `
Knobs (runtime settings; "pushctl knob list" shows them all)
  --knob NAME=VALUE     set the initial value of a runtime setting; repeatable

Configuration file
  --config FILE         default /etc/pushd/pushd.toml, which may be absent

Each flag can also be set in the configuration file. For example, --state-dir
is the key "state_dir", --log-level is "level" in the section [log], and --auth
is "mode" in the section [auth]. Runtime settings go in the section [knobs].

Each flag also has an environment variable, such as PUSHD_STATE_DIR. Separate
list items with commas, except in PUSHD_KNOB, which uses semicolons. Flags
override the environment, and the environment overrides the file.

These settings apply when the node starts or is reloaded. Those marked "live"
can also be set for the running fleet, with "pushctl apply".

example
  openssl rand -hex 32 > secret
  pushfleetd --listen :7400 --auth jwt --auth-jwt-hs256-secret-file secret \
             --knob queue.messages_max=1024
`
