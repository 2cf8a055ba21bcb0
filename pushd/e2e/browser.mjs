// Opens the page at the URL given as the first argument in the browser that FIREFOX or CHROMIUM names, and
// writes what the page tells as lines of JSON, until standard input ends. A
// line {"run": "CODE"} is run in the page, {"go": "URL"} opens another one, and
// {"signal": "SIGSTOP"} is for all processes of the browser.
import { createInterface } from "node:readline";
import puppeteer from "puppeteer-core";

const say = o => process.stdout.write(JSON.stringify(o) + "\n");
const browser = await puppeteer.launch({
  acceptInsecureCerts: true, // nodes have certificates of the tests
  timeout: 120_000,
  ...process.env.FIREFOX
    ? { browser: "firefox", executablePath: process.env.FIREFOX }
    : { executablePath: process.env.CHROMIUM, args: ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"] },
});
try {
  const page = await browser.newPage();
  page.on("console", m => process.stderr.write(`page: ${m.text()}\n`));
  await page.exposeFunction("emit", say);
  await page.goto(process.argv[2]);
  for await (const line of createInterface({ input: process.stdin })) {
    const { run, go, signal } = JSON.parse(line);
    if (run) await page.evaluate(run);
    if (go) await page.goto(go);
    if (signal) process.kill(-browser.process().pid, signal); // it leads a group of its own
  }
} catch (e) {
  say({ client: "driver", event: "error", text: String(e) });
} finally {
  await browser.close();
}
