// Explains a dashboard that the browser cannot show: its script does not load, or it is in a frame that is not allowed.
import { type Html, html, htmlPage } from "../htmlPage.ts"
import { hostOf, isKnownHost, type PageRules } from "../pageGuard.ts"
import { reportRefusedPage } from "../reportRefusedPage.ts"
import type { SiteRequest, SiteServices } from "../SiteRequest.ts"

/**
 * The content of the page until its script replaces it. The request for the page does not prove that the script will be
 * refused, because a proxy may add HTTPS or change the host. The style sheet delays the class "late".
 */
export const withoutScript = ({ remote, request }: SiteRequest, rules: PageRules): Html => {
  const { headers } = request
  // Browsers send Sec-Fetch-Site only over HTTPS and to localhost.
  const isSecure = remote.isEncrypted || headers.has("sec-fetch-site")
  if (!isSecure && !isKnownHost(request, rules)) {
    return html`
      <main class="login card">
        <h1>Unknown host name</h1>
        <p>Over plain HTTP, the dashboard works only under the names in the setting <code>http.hosts</code>.</p>
        <p>If <code>${hostOf(
          headers.get("host") ?? ""
        )}</code> is a name of your broker, add it there. Or use the IP address, or HTTPS.</p>
      </main>
    `
  }
  return html`
    <main class="login card late">
      <h1>The dashboard has not loaded</h1>
      <p>A proxy must pass on the header <code>Host</code> with its port. Otherwise add the proxy's origin to <code>http.origins</code>.</p>
      <p>Below a path prefix, the address must end with a slash. If the proxy passes the prefix on, set <code>http.path</code>.</p>
      <p>The broker's log names the requests that it has refused.</p>
    </main>
  `
}

const notFramed =
  "This page may not show the dashboard in a frame. The setting http.frame_ancestors lists those that may."

/** Returns a page without data or controls, which any site may frame. Browsers name a frame only in a secure context. */
export const refuseFrame = (services: SiteServices, asked: SiteRequest): Response | undefined => {
  const { headers } = asked.request
  if (!/^i?frame$/.test(headers.get("sec-fetch-dest") ?? "")) return undefined
  const { frameAncestors } = services.settings().http
  if (frameAncestors.length > 0) {
    // The referrer may also be a login page inside the frame, so the browser decides.
    const referrer = URL.parse(headers.get("referer") ?? "")?.origin
    const isForeign = referrer !== undefined && headers.get("sec-fetch-site") !== "same-origin"
    if (isForeign && !frameAncestors.some((one) => URL.parse(one)?.origin === referrer)) {
      reportRefusedPage(services, asked, notFramed)
    }
    return undefined
  }
  reportRefusedPage(services, asked, notFramed)
  return htmlPage("emqttd", html`<p>${notFramed}</p>`, { status: 403, mayBeFramed: true })
}
