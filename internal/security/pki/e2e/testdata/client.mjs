// For each pair of a port and a CA file, prints whether the server's certificate verifies.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:tls";

for (let i = 2; i < process.argv.length; i += 2) {
  const socket = connect({ host: "127.0.0.1", port: Number(process.argv[i]), ca: readFileSync(process.argv[i + 1]) });
  console.log(await once(socket, "secureConnect").then(() => "ok", (error) => error.code));
  socket.destroy();
}
