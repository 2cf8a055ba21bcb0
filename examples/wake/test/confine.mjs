// Loaded before the example. It ends the process before a library can connect to anything but the stand-in, resolve
// a name, start a program, or look for cloud credentials.
import childProcess from "node:child_process";
import dns from "node:dns";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import net from "node:net";

function confine(object, method, allowed) {
  const original = object[method];
  object[method] = function (...args) {
    if (!allowed(args.flat()[0])) {
      console.trace(`the example must not call ${method} with`, args[0]);
      process.exit(1);
    }
    return original.apply(this, args);
  };
}

const standIn = new URL(process.env.PUSH_ORIGIN);
confine(net.Socket.prototype, "connect", to => to.host === standIn.hostname && String(to.port) === standIn.port);
confine(dns, "lookup", name => name === standIn.hostname);
confine(childProcess.ChildProcess.prototype, "spawn", () => false);
for (const method of ["existsSync", "statSync", "readFileSync", "readFile", "createReadStream"]) {
  confine(fs, method, path => !/gcloud|^\/sys\//.test(String(path)));
}
syncBuiltinESMExports();
