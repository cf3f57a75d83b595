// The playground of this package as one HTML document, and a server for it. The page holds no data of the host and asks the
// server nothing, so its URL needs no token.

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { FlanneletteError, usageError } from '../base/errors.ts'
import { createHttpServer, drainServer, refuseRequest } from '../base/http-server.ts'
import { sh, step } from '../base/remedy.ts'
import { withPort } from '../base/text.ts'
import type { ListenAddress } from '../config/options.ts'

const HEADERS = {
  'content-type': 'text/html; charset=utf-8',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-cache',
}

/** Returns the page with its script and style inside. @throws FlanneletteError `usage` if it is not built */
export function playgroundDocument(): string {
  // These sequences would change where the element ends (HTML standard, "restrictions for contents of script elements").
  const script = readBuilt('app.js').replace(/<(?=\/script|!--)/gi, '\\x3C')
  const style = readBuilt('app.css').replace(/<(?=\/style)/gi, '\\3C ')
  // The policy of the page allows no inline code except by its hash. An inline script has no `defer`, so it comes last.
  return readBuilt('index.html')
    .replace("script-src 'self'", `script-src ${hashOf(script)}`)
    .replace("style-src 'self'", `style-src ${hashOf(style)}`)
    .replace(/ *<script src="app\.js" defer><\/script>\n/, '')
    .replace(/<\/html>\s*$/, () => `<body>\n<script>${script}</script>\n</html>\n`)
    .replace('<link rel="stylesheet" href="app.css">', () => `<style>${style}</style>`)
}

/** @throws FlanneletteError `port-busy` */
export async function servePlayground(
  document: string,
  { host, port }: ListenAddress,
): Promise<{ url: string; close(): Promise<void> }> {
  const server = createHttpServer(({ pathname }, response) => {
    if (pathname !== '/') refuseRequest(response, 404, 'not found; the playground is at /')
    else if (!['GET', 'HEAD'].includes(response.req.method!)) refuseRequest(response, 405, 'use GET')
    else response.writeHead(200, HEADERS).end(document)
  })
  await once(server.listen({ host, port }), 'listening').catch((cause: Error) => {
    const remedy = 'Choose another address with --listen.'
    throw new FlanneletteError('port-busy', `cannot listen on ${withPort(host, port)}: ${cause.message}`, {
      remedy,
      cause,
    })
  })
  const reachable = ['0.0.0.0', '::'].includes(host) ? '127.0.0.1' : host
  return {
    url: `http://${withPort(reachable, (server.address() as AddressInfo).port)}/`,
    close: () => drainServer(server),
  }
}

function hashOf(text: string): string {
  return `'sha256-${createHash('sha256').update(text).digest('base64')}'`
}

/** A browser converts line ends before it computes a hash. */
function readBuilt(name: string): string {
  const folder = import.meta.url.endsWith('.ts') ? '../../dist/web/playground/' : '../../web/playground/'
  try {
    return readFileSync(new URL(folder + name, import.meta.url), 'utf8').replace(/\r\n?/g, '\n')
  } catch (error) {
    throw usageError(
      `cannot read the playground: ${(error as Error).message}`,
      step('Build the playground first.', sh`npm run build`),
    )
  }
}
