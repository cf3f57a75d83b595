// Serves a stand-in over HTTP. In a lab this is one process in the namespace of the switch.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { writeFileAtomically } from '../../../base/atomic-file.ts'
import { FlanneletteError, inOneLine } from '../../../base/errors.ts'
import { INPUT_LIMITS } from '../../../base/input-limits.ts'
import { sh, step } from '../../../base/remedy.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { sanitize } from '../../../base/text.ts'
import { identify } from '../../../host/process.ts'
import { STAND_IN_ADDRESS, STAND_IN_PORTS } from '../cloud-endpoints.ts'
import { currentNamespace, readLabState } from '../lab-state.ts'
import { AwsStandIn } from './aws/stand-in.ts'
import { GceStandIn } from './gce/stand-in.ts'
import { hasFault, plainResponse, type ServiceCall, type ServiceResponse, type StandInLab } from './service.ts'
import { changeVpc, cloudFiles, readVpc } from './vpc-file.ts'

const STAND_INS = { 'aws-vpc': AwsStandIn, gce: GceStandIn } as const
/** Characters of a call in the log. */
const MAX_LOGGED = 200

/** Returns the two servers of a cloud, which do not listen yet. */
export function standInServers(lab: StandInLab): Record<keyof typeof STAND_IN_PORTS, Server> {
  const standIn = new STAND_INS[lab.vpc().provider](lab)
  return {
    api: serve(lab, 'api-away', (call) => standIn.api(call)),
    metadata: serve(lab, 'metadata-away', (call, from) => {
      const caller = lab.vpc().instances.find(({ address }) => address === from)
      return caller === undefined ? plainResponse(403, 'Only instances have metadata.') : standIn.metadata(call, caller)
    }),
  }
}

function serve(
  lab: StandInLab,
  outage: 'api-away' | 'metadata-away',
  respond: (call: ServiceCall, from: string | undefined) => ServiceResponse | Promise<ServiceResponse>,
): Server {
  const responseTo = async (request: IncomingMessage): Promise<ServiceResponse> => {
    const { method = '', url = '', headers, socket } = request
    const body = await bodyOf(request)
    if (body === null) return plainResponse(413, 'Content Too Large')
    return respond({ method, url: new URL(url, 'http://stand-in'), headers, body }, socket.remoteAddress)
  }
  return createServer(async (request, response) => {
    if (hasFault(lab, outage)) return void request.socket.resetAndDestroy()
    const { status, headers, body } = await responseTo(request).catch((error: unknown) => {
      lab.log('call-refused', `cannot answer a call: ${inOneLine(error)}`)
      return plainResponse(500, 'Internal Server Error')
    })
    response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) }).end(body)
  })
}

/** Resolves with `null` for a body past its limit, which is read to its end and discarded. */
async function bodyOf(request: IncomingMessage): Promise<string | null> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request) {
    bytes += chunk.length
    if (bytes <= INPUT_LIMITS.labCloudCall.most) chunks.push(chunk)
  }
  return bytes > INPUT_LIMITS.labCloudCall.most ? null : Buffer.concat(chunks).toString()
}

/** Serves the cloud of a lab until this process ends. @throws FlanneletteError `lab-state` outside the lab's switch */
export async function runStandIn(name: string): Promise<void> {
  const state = readLabState(name)
  if (state === null || state.switchNamespace === null || state.switchNamespace !== currentNamespace()) {
    throw new FlanneletteError('lab-state', `the cloud of the lab "${name}" runs only in its switch`, {
      remedy: step('Let the lab start its simulated cloud.', sh`flannelette lab heal --name ${name}`),
    })
  }
  const changes = new SerialQueue()
  const servers = standInServers({
    vpc: () => readVpc(name),
    change: (edit) => changes.run(() => changeVpc(state, edit)),
    faults: () => readLabState(name)?.faults ?? [],
    log(event, message) {
      const line = { level: event === 'call-done' ? 'info' : 'warn', time: new Date().toISOString(), event }
      process.stdout.write(`${JSON.stringify({ ...line, msg: sanitize(message, MAX_LOGGED) })}\n`)
    },
  })
  for (const service of ['api', 'metadata'] as const) {
    await once(servers[service].listen(STAND_IN_PORTS[service], STAND_IN_ADDRESS), 'listening')
  }
  writeFileAtomically(cloudFiles(name).process, JSON.stringify(identify(process.pid)), { mode: 0o644, durable: false })
  await once(servers.api, 'close')
}
