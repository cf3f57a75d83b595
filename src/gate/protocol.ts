// etcd's .proto files, parsed. The bundler replaces this module by its result (src/build/etcd-protocol.mjs).
import { createRequire } from 'node:module'
import protobuf, { type INamespace } from 'protobufjs'

const path = createRequire(import.meta.url).resolve('etcd3/proto/rpc.proto')

export const ETCD_PROTOCOL: INamespace = new protobuf.Root().loadSync(path, { keepCase: true }).toJSON()
