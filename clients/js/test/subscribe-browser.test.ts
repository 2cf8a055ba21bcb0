// The hooks and the streaming guide's example, from the built package in a real browser.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";
import { buildSync } from "esbuild";
import type { Browser, Page } from "puppeteer-core";
import { WebSocket } from "ws";
import { connect } from "../src/index.js";
import { needsBrowser, openBrowser } from "./chromium.js";
import { needsNode, Pushd, sign, until, Wire } from "./pushd.js";

/** Opens a page that runs a script. `answer` serves all other paths. */
async function open(t: TestContext, browser: Browser, script: string, answer: (path: string) => Promise<string> | string): Promise<Page> {
  const bundle = buildSync({ stdin: { contents: script, loader: "jsx", resolveDir: process.cwd() }, bundle: true, write: false, format: "esm", jsx: "automatic" }).outputFiles[0]!.text;
  const site = createServer(({ url = "" }, response) => {
    response.setHeader("content-type", url === "/page.js" ? "text/javascript" : "text/html");
    if (url === "/") response.end('<!doctype html><link rel="icon" href="data:,"><main></main><script type="module" src="/page.js"></script>');
    else void Promise.resolve(url === "/page.js" ? bundle : answer(url)).then(text => response.end(text));
  });
  await new Promise<void>(resolve => site.listen(0, "127.0.0.1", resolve));
  const tab = await browser.newPage(), errors: unknown[] = [];
  tab.setDefaultTimeout(120_000);
  tab.on("pageerror", error => errors.push(error));
  t.after(async () => { await tab.close(); site.close(); site.closeAllConnections(); assert.deepEqual(errors, []); });
  await tab.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`);
  return tab;
}

const shows = (tab: Page, text: string): Promise<void> =>
  until(`the page shows ${text.slice(0, 60)}`, async () => await tab.$eval("main", main => main.textContent) === text);

test("subscriptions in a browser", { ...needsNode, ...needsBrowser }, async t => {
  const node = await Pushd.start(t, "--presence-groups", "room:*");
  const browser = await openBrowser();
  t.after(() => browser.close());

  await t.test("the streaming guide's page survives a reload in the middle of an answer", async t => {
    const [, guide] = /```js\n([^]*?)```/.exec(readFileSync("../../docs/guides/streaming.md", "utf8"))!;
    const tab = await open(t, browser, `${guide}
      showChat("http://${node.clients}/connect?user=eve", "chat:1", (id, text) => { document.querySelector("main").textContent = id + ": " + text; });`, () => "");
    await node.api("POST", "send", { group: "chat:1", id: "a1", append: true, data: "Hello" });
    await shows(tab, "a1: Hello");
    await tab.reload();
    await shows(tab, "a1: Hello");
    await node.api("POST", "send", { group: "chat:1", id: "a1", done: true, data: ", world" });
    await shows(tab, "a1: Hello, world");
  });

  // The page in the streaming guide of release 0.9.0.
  const example = `import { streamText } from "pushfleet/rooms";
    function showAnswer(push, id, render) {
      const group = "answer:" + id;
      const answer = streamText(push, group, {
        saved: JSON.parse(sessionStorage.getItem(group)),
        load: () => fetch("/answers/" + id).then(r => r.text()),
        onText(text) {
          render(text.replace("\\u0003", ""));
          if (!text.endsWith("\\u0003")) return;
          answer.close();
          removeEventListener("pagehide", save);
          sessionStorage.removeItem(group);
        },
      });
      const save = () => sessionStorage.setItem(group, JSON.stringify(answer.save()));
      addEventListener("pagehide", save);
    }`;

  await t.test("a page leaves the group of each streamed answer", async t => {
    const texts = new Map<string, string>();
    const tab = await open(t, browser, `import { connect } from "pushfleet";
      ${example}
      const push = connect("http://${node.clients}/connect?user=dee", {});
      window.ask = id => { showAnswer(push, id, text => { document.querySelector("main").textContent = text; }); };`,
    path => texts.get(path) ?? "");
    for (let n = 0; n < 12; n++) {
      const id = `b${n}`, start = `answer ${n}`, end = " is complete\u0003";
      const endsEarly = n % 10 === 0; // before the page has subscribed
      texts.set(`/answers/${id}`, endsEarly ? start + end : start);
      await tab.evaluate(`ask("${id}")`);
      if (!endsEarly) {
        await shows(tab, start);
        await node.api("POST", "broadcast", { group: `answer:${id}`, data: { at: start.length, text: end } });
      }
      await shows(tab, `${start} is complete`);
      await until(`the page has left the group of ${id}`, async () => !(await node.api("GET", `groups/answer:${id}/members`))["count"]);
    }
    await tab.reload();
    assert.equal(await tab.evaluate('Object.keys(sessionStorage).filter(key => key.startsWith("answer:")).length'), 0);
  });

  await t.test("a streamed answer survives reloads with default settings", async t => {
    let text = "", fetches = 0, pieces = 0;
    const tab = await open(t, browser, `import { connect } from "pushfleet";
      ${example}
      showAnswer(connect("http://${node.clients}/connect?user=ann", {}), "a1", text => { document.querySelector("main").textContent = text; });`,
    path => { if (path === "/answers/a1") fetches++; return text; });
    const stream = async (count: number): Promise<void> => {
      for (let n = 0; n < count; n += 50) {
        await node.api("POST", "publish", Array.from({ length: 50 }, () => {
          const data = { at: text.length, text: `${pieces++} ` };
          text += data.text;
          return JSON.stringify({ group: "answer:a1", data }) + "\n";
        }).join(""));
      }
    };
    await until("the page has subscribed", () => fetches);
    await stream(50);
    await shows(tab, text);
    while (pieces < 2000) {
      await Promise.all([tab.reload(), stream(200)]);
      await shows(tab, text);
      const url = tab.url();
      await tab.goto(url + "elsewhere"); // away for 800 pieces
      await stream(800);
      await tab.goto(url);
      await shows(tab, text);
    }
    assert.equal(fetches, 1, "only the first load may fetch the text");
  });

  await t.test("a hook that mounts before the login connects afterwards", async t => {
    const guarded = await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET");
    const tab = await open(t, browser, `
      import { useState } from "react";
      import { createRoot } from "react-dom/client";
      import { useConnection } from "pushfleet/react";
      function App() {
        const [token, login] = useState(null);
        window.login = login;
        return useConnection("http://${guarded.clients}/connect", { token: () => token }).state;
      }
      createRoot(document.querySelector("main")).render(<App />);`, () => "");
    await shows(tab, "closed");
    await tab.evaluate(`login("${sign("ann", 600)}")`);
    await shows(tab, "open");
  });

  await t.test("the hooks follow logouts, logins and removals", async t => {
    const guarded = await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET");
    const tab = await open(t, browser, `
      import { useState } from "react";
      import { createRoot } from "react-dom/client";
      import { useConnection, useSubscription } from "pushfleet/react";
      function App() {
        const [token, login] = useState(null);
        window.login = login;
        const { connection, state } = useConnection("http://${guarded.clients}/connect", { token: () => token, onError() {} });
        const { ready, error } = useSubscription(connection, "room:1", { onMessage() {} });
        return state === "open" ? "open " + (error?.reason ?? ready) : state + " " + ready;
      }
      createRoot(document.querySelector("main")).render(<App />);`, () => "");
    const login = async (user: string, sid: string): Promise<void> => {
      await shows(tab, "closed false");
      await tab.evaluate(`login("${sign(user, 600, { sid, iat: Date.now() / 1000 })}")`);
      await shows(tab, "open true");
    };
    await login("ann", "s1");
    await guarded.api("DELETE", "users/ann/logins/s1?bar=1h");
    await login("ann", "s2");
    await tab.evaluate("login(null)");
    await guarded.api("DELETE", "users/ann/tokens");
    await login("bob", "s3");
    await guarded.api("DELETE", "groups/room:1/members/bob");
    await shows(tab, "open removed");
  });

  await t.test("useConnection connects once refreshCookie finds a login", async t => {
    const tab = await open(t, browser, `
      import { useState } from "react";
      import { createRoot } from "react-dom/client";
      import { useConnection } from "pushfleet/react";
      function App() {
        const [loggedIn, login] = useState(false);
        window.login = login;
        const { state, why } = useConnection("http://${node.clients}/connect?user=cy", { refreshCookie: () => loggedIn });
        return why?.reason ?? state;
      }
      createRoot(document.querySelector("main")).render(<App />);`, () => "");
    await shows(tab, "no cookie");
    await tab.evaluate("login(true)");
    await shows(tab, "open");
  });

  await t.test("a view that returns keeps its lines, and gets what it has missed", async t => {
    const storing = await Pushd.start(t, "--inbox", "1", "--knob", "groups.history=room:*");
    const line = (data: string, except?: unknown): Promise<unknown> => storing.api("POST", "send", { group: "room:1", class: "stored", data, except });
    const direct = (data: number): Promise<unknown> => storing.api("POST", "send", { user: "ann", data });
    await line("a");
    const tab = await open(t, browser, `
      import { Activity, StrictMode, useState } from "react";
      import { createRoot } from "react-dom/client";
      import { useConnection, useSubscription } from "pushfleet/react";
      function View() {
        const [lines, setLines] = useState(""), [own, setOwn] = useState("");
        const { connection } = useConnection("http://${storing.clients}/connect?user=ann", { onMessage: m => m.group || setOwn(s => s + m.data) });
        useSubscription(connection, "room:1", { history: true, onMessage: m => setLines(s => s + m.data) });
        window.connection = connection;
        return <p>{lines} {own}</p>;
      }
      const root = createRoot(document.querySelector("main"));
      window.show = mode => root.render(<StrictMode><Activity mode={mode}><View /></Activity></StrictMode>);
      show("visible");`, () => "");
    await shows(tab, "a ");
    await line("the page shows its own lines itself", await tab.evaluate("connection.id"));
    await line("b");
    await direct(1);
    await shows(tab, "ab 1");
    await tab.evaluate('show("hidden")');
    await until("the view has left", async () => !(await storing.api("GET", "users/ann"))["online"]);
    await line("c");
    await direct(2);
    await tab.evaluate('show("visible")');
    await shows(tab, "abc 12");
    await line("d");
    await shows(tab, "abcd 12");
  });

  await t.test("hooks under StrictMode", async t => {
    const wire = await Wire.start(t, node.clients);
    const join = async (user: string): Promise<() => void> => {
      const push = connect(`http://${node.clients}/connect?user=${user}`, { WebSocket });
      t.after(push.close);
      await push.bind("room:7");
      return push.close;
    };
    const bobLeaves = await join("bob");
    const tab = await open(t, browser, `
      import { StrictMode, useState } from "react";
      import { createRoot } from "react-dom/client";
      import { useConnection, usePresence, useSubscription } from "pushfleet/react";
      function Feed({ connection }) {
        const [seen, setSeen] = useState("");
        const { ready } = useSubscription(connection, "feed", { onMessage: m => setSeen(s => s + m.data), onGap: () => setSeen(s => s + "!") });
        return ready ? "[" + seen + "]" : "";
      }
      function App() {
        const { connection, state } = useConnection("http://${wire.address}/connect?user=cat");
        const users = usePresence(connection, "room:7").members?.map(member => member.user);
        const [feeds, setFeeds] = useState(2);
        window.setFeeds = setFeeds;
        return <>{state} {users?.join()} {Array.from({ length: feeds }, (_, n) => <Feed key={n} connection={connection} />)}</>;
      }
      createRoot(document.querySelector("main")).render(<StrictMode><App /></StrictMode>);`,
    () => "");
    const send = (data: number): Promise<unknown> => node.api("POST", "broadcast", { group: "feed", data });
    await shows(tab, "open bob,cat [][]");
    assert.equal((await node.api("GET", "groups/room:7/members"))["connections"], 2);
    await send(1);
    await join("dan");
    await shows(tab, "open bob,cat,dan [1][1]");
    await tab.evaluate("setFeeds(1)");
    await shows(tab, "open bob,cat,dan [1]");
    wire.mute();
    await send(2);
    await join("eve");
    wire.cut();
    await shows(tab, "open bob,cat,dan,eve [12]");
    bobLeaves();
    await tab.evaluate("setFeeds(2)");
    await shows(tab, "open cat,dan,eve [12][]");
    await send(3);
    await shows(tab, "open cat,dan,eve [123][3]");
    await tab.evaluate("setFeeds(0)");
    await until("the group is left", async () => !(await node.api("GET", "groups/feed/members"))["count"]);
  });
});
