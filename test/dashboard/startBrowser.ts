// Starts Chromium without a window, and without the parts that no test of a page needs. It can resolve no host name, so
// it has no internet.
import { programAt } from "../support/serverProcess.ts"

const program = ["chromium", "chromium-browser", "google-chrome"].map(programAt).find((file) => file !== undefined)

/** The reason to skip a test, or undefined. */
export const chromiumMissing = program === undefined ? "chromium not found" : undefined

const unusedFeatures = [
  // These start more renderers for each window, for the address bar and in reserve.
  "InitialWebUI",
  "SpareRendererForSitePerProcess",
  "WebUIOmniboxAimPopup",
  "WebUIOmniboxFullPopup",
  "WebUIOmniboxPopup",
  // This list replaces that of Playwright, which has these.
  "AimEnabled",
  "AvoidCorsURLLoaderRestartOnRedirect",
  "AvoidUnnecessaryBeforeUnloadCheckSync",
  "DestroyProfileOnBrowserClose",
  "HttpsFirstBalancedModeAutoEnable",
  "HttpsUpgrades",
  "LensOverlay",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PaintHolding",
  "PreconnectToSearch",
  "ThirdPartyStoragePartitioning"
]

export const startBrowser = async () => {
  const { chromium } = await import("playwright-core")
  return chromium.launch({
    executablePath: program,
    args: [
      `--disable-features=${unusedFeatures.join()}`,
      "--disable-gpu",
      "--disable-quic",
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-sync",
      "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
    ]
  })
}
