// The least gateway on Bun's own pub/sub: no queue, statistics or authentication.
const server = Bun.serve({
  hostname: "127.0.0.1", port: Number(process.argv[2]),
  async fetch(request) {
    if (request.method === "GET") return server.upgrade(request, { data: request.url.split("=")[1] }) ? undefined : new Response("", { status: 400 });
    const { user, group, data } = await request.json();
    return Response.json({ sent: server.publish(user ?? group, JSON.stringify({ data })) });
  },
  websocket: { idleTimeout: 0, open(ws) { ws.subscribe(ws.data); }, message() {} },
});
