// Starts Chromium without the parts that no test of a page needs.
import { startChromium } from "../../scripts/dashboard/chromium.ts"

export { chromiumMissing } from "../../scripts/dashboard/chromium.ts"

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

export const startBrowser = () => startChromium(`--disable-features=${unusedFeatures.join()}`)
