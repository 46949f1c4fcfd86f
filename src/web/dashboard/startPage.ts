// The HTML that loads the dashboard. Without JavaScript it shows the state of the node to those who are logged in.
// The browser runs and loads only files of this origin, and no script can turn text into HTML.
import type { Status } from "../../manage/node/api.ts"
import { html } from "../htmlPage.ts"

const policyFor = (frameAncestors: ReadonlyArray<string>): string =>
  [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "connect-src 'self'",
    "img-src 'self' data:",
    "form-action 'self'",
    "base-uri 'none'",
    `frame-ancestors ${frameAncestors.map((one) => one === "self" ? "'self'" : one).join(" ") || "'none'"}`,
    "require-trusted-types-for 'script'",
    "trusted-types 'none'"
  ].join("; ")

const stateOf = ({ connections, health, node, version }: Status): string =>
  `${node} is ${health.ok ? "healthy" : `not healthy: ${health.reasons.join("; ")}`}. ` +
  `Version: ${version}. Connections: ${connections}.`

export const startPage = (status: Status | undefined, frameAncestors: ReadonlyArray<string>): Response => {
  const state = status === undefined ? `"emqttd ctl dashboard" prints a link that logs you in.` : stateOf(status)
  const page = html`
    <!doctype html>
    <html lang="en">
      <head>
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>emqttd</title>
        <link rel="icon" href="dashboard/icon.svg">
        <link rel="stylesheet" href="dashboard/page.css">
        <script type="module" src="dashboard/page.js"></script>
      </head>
      <body>
        <div id="page"></div>
        <noscript>
          <main class="login card">
            <h1>emqttd</h1>
            <p>${state}</p>
            <p>The dashboard needs JavaScript. <a href="docs">The API</a> has the same data.</p>
          </main>
        </noscript>
      </body>
    </html>
  `
  return new Response(page.text, {
    headers: {
      "content-type": "text/html; charset=utf-8",
      "content-security-policy": policyFor(frameAncestors),
      "cross-origin-opener-policy": "same-origin",
      "x-content-type-options": "nosniff",
      "referrer-policy": "no-referrer",
      "cache-control": "no-store"
    }
  })
}
