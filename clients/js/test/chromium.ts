import { execFileSync } from "node:child_process";
import { launch, type Browser, type LaunchOptions } from "puppeteer-core";

function chromium(): string {
  try {
    return execFileSync("which", ["chromium"], { encoding: "utf8" }).trim();
  } catch {
    return "";
  }
}

/** For tests that need a browser. */
export const needsBrowser = chromium() ? {} : { skip: "no chromium: make deps" };

export const openBrowser = (options: LaunchOptions = {}): Promise<Browser> =>
  launch({ ...options, executablePath: chromium(), args: ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"], ignoreDefaultArgs: ["--disable-back-forward-cache"] });
