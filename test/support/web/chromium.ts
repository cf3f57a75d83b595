// Starts Debian's Chromium for a test.
import { type Browser, chromium } from 'playwright-core'

/** Chromium draws parts of each window as web pages. Their process costs as much CPU time as the page under test. */
const WINDOW_FEATURES = ['WebUIOmniboxPopup', 'WebUIOmniboxAimPopup', 'InitialWebUI']

/** Chromium reads only the last `--disable-features`, so these repeat Playwright's: they delay input, or call servers. */
const PLAYWRIGHT_FEATURES = [
  'AimEnabled',
  'AvoidCorsURLLoaderRestartOnRedirect',
  'AvoidUnnecessaryBeforeUnloadCheckSync',
  'DestroyProfileOnBrowserClose',
  'HttpsFirstBalancedModeAutoEnable',
  'HttpsUpgrades',
  'LensOverlay',
  'MediaRouter',
  'NetworkTimeServiceQuerying',
  'OptimizationHints',
  'PaintHolding',
  'PreconnectToSearch',
  'ThirdPartyStoragePartitioning',
]

export function launchChromium(): Promise<Browser> {
  const disabled = [...PLAYWRIGHT_FEATURES, ...WINDOW_FEATURES]
  return chromium.launch({ executablePath: '/usr/bin/chromium', args: [`--disable-features=${disabled.join()}`] })
}
