// A plugin of the bundler that parses etcd's .proto files during the build, and hands the result to etcd-services.mjs and
// to the gate.
import { createRequire } from 'node:module'
import protobuf from 'protobufjs'

const { resolve } = createRequire(import.meta.url)

/** @returns {protobuf.INamespace} */
export function parseEtcdProtocol() {
  return new protobuf.Root().loadSync(resolve('etcd3/proto/rpc.proto'), { keepCase: true }).toJSON()
}

/** @type {import('rolldown').Plugin} */
export const parsedEtcdProtocol = {
  name: 'parsed-etcd-protocol',
  load(path) {
    if (!path.endsWith('/src/gate/protocol.js')) return null
    return `export const ETCD_PROTOCOL = ${JSON.stringify(parseEtcdProtocol())}`
  },
  transform(code, path) {
    if (!path.endsWith('/etcd3/lib/connection-pool.js')) return null
    const withServices = replace(code, /"@grpc\/proto-loader"/, JSON.stringify(resolve('./etcd-services.mjs')))
    return replace(
      withServices,
      /loadSync\)\(`.*\/rpc\.proto`/,
      `defineServices)(${JSON.stringify(parseEtcdProtocol())}`,
    )
  },
}

/**
 * @param {string} code
 * @param {RegExp} pattern
 * @param {string} text
 */
function replace(code, pattern, text) {
  if (!pattern.test(code)) throw new Error(`this version of etcd3 lacks ${pattern}; adapt src/build/etcd-protocol.mjs`)
  return code.replace(pattern, () => text)
}
