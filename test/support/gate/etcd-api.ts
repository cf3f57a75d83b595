// All methods of etcd's API, and random requests for them. Nothing here uses the gate's own decoder or rules.
import { createRequire } from 'node:module'
import fc from 'fast-check'
import protobuf, { type Field, type Type } from 'protobufjs'

/** The services that etcd serves besides those of rpc.proto. A field has the name `key` if it names a key. */
const FURTHER_SERVICES = {
  v3lockpb: `
    service Lock { rpc Lock(Named) returns (Named); rpc Unlock(Named) returns (Named); }
    message Named { bytes key = 1; int64 lease = 2; }`,
  v3electionpb: `
    service Election {
      rpc Campaign(Named) returns (Named); rpc Leader(Named) returns (Named); rpc Observe(Named) returns (stream Named);
      rpc Proclaim(Led) returns (Named); rpc Resign(Led) returns (Named);
    }
    message Named { bytes key = 1; int64 lease = 2; bytes value = 3; }
    message Led { LeaderKey leader = 1; bytes value = 2; }
    message LeaderKey { bytes name = 1; bytes key = 2; int64 rev = 3; int64 lease = 4; }`,
  'grpc.health.v1': `
    service Health { rpc Check(Asked) returns (Asked); rpc Watch(Asked) returns (stream Asked); }
    message Asked { string service = 1; }`,
}

const KEEP_CASE = { keepCase: true }
const ROOT = new protobuf.Root().loadSync(createRequire(import.meta.url).resolve('etcd3/proto/rpc.proto'), KEEP_CASE)
for (const [name, text] of Object.entries(FURTHER_SERVICES)) {
  protobuf.parse(`syntax = "proto3"; package ${name}; ${text}`, ROOT, KEEP_CASE)
}
ROOT.resolveAll()

export interface Method {
  readonly name: string
  readonly path: string
  readonly request: Type
  readonly response: Type
}

export const METHODS: readonly Method[] = ['etcdserverpb', ...Object.keys(FURTHER_SERVICES)]
  .flatMap((name) => (ROOT.lookup(name) as protobuf.Namespace).nestedArray)
  .flatMap((service) => (service instanceof protobuf.Service ? service.methodsArray : []))
  .map(({ name, parent, resolvedRequestType, resolvedResponseType }) => ({
    name,
    path: `/${parent!.fullName.slice(1)}/${name}`,
    request: resolvedRequestType!,
    response: resolvedResponseType!,
  }))

/** Returns a method of rpc.proto. */
export function method(name: string): Method {
  return METHODS.find((candidate) => candidate.name === name)!
}

/** The methods that nodes and flanneld call. */
export const NODE_METHODS = 'Authenticate Range Put DeleteRange Txn LeaseGrant LeaseTimeToLive Watch'
  .split(' ')
  .map(method)

// biome-ignore lint/suspicious/noExplicitAny: the protocol is loaded at run time
export type Fields = Record<string, any>

export function bytesOf(type: Type, fields: Fields): Buffer {
  return Buffer.from(type.encode(type.fromObject(fields)).finish())
}

export function fieldsOf(type: Type, bytes: Uint8Array): Fields {
  return type.toObject(type.decode(bytes), { longs: String })
}

export function withPrefix(message: Uint8Array, length = message.length): Buffer {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(length, 1)
  return Buffer.concat([prefix, message])
}

/** Returns a message and all messages inside it, each with the name of its field. */
export function partsOf(fields: Fields, name = ''): [string, Fields][] {
  const inner = Object.entries(fields).flatMap(([field, values]) =>
    [values].flat().flatMap((value) => (value?.constructor === Object ? partsOf(value, field) : [])),
  )
  return [[name, fields], ...inner]
}

/** What requests are made of. */
export interface Vocabulary {
  /** Most requests use these, so that many pass. */
  readonly ownKeys: readonly string[]
  readonly otherKeys: readonly string[]
  readonly values: readonly string[]
  readonly texts: readonly string[]
  /** The IDs of etcd leases and of members. */
  readonly ids: readonly string[]
}

const NUMBERS = ['1', '1', '2', '3600', '86401', '-1', '9223372036854775807', '-9223372036854775808']
const MAX_DEPTH = 4

function mostly<T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> {
  return fc.oneof({ arbitrary: usual, weight: 5 }, rare)
}

export function anyRequest(type: Type, words: Vocabulary, depth = 0): fc.Arbitrary<Fields> {
  const usable = type.fieldsArray.filter((field) => depth < MAX_DEPTH || !(field.resolvedType instanceof protobuf.Type))
  const values = new Map(usable.map((field) => [field, anyValue(field, words, depth)]))
  const present = (field: Field) => values.get(field)!.map((value): Fields => ({ [field.name]: value }))
  const plain = usable
    .filter(({ partOf }) => !partOf)
    .map((field) => {
      const isUsual = field.repeated || ['key', 'value', 'name', 'password', 'start_revision'].includes(field.name)
      return isUsual ? mostly(present(field), fc.constant({})) : mostly(fc.constant({}), present(field))
    })
  const unions = type.oneofsArray.flatMap((union) => {
    const choices = usable.filter(({ partOf }) => partOf === union).map(present)
    if (choices.length === 0) return []
    const one = fc.oneof(...choices)
    return [one, mostly(fc.constant({}), mostly(fc.constant({}), one))]
  })
  return fc.tuple(...plain, ...unions).map((parts) => Object.assign({}, ...parts))
}

function anyValue(field: Field, words: Vocabulary, depth: number): fc.Arbitrary<unknown> {
  const single = anySingleValue(field, words, depth)
  return field.repeated ? fc.array(single, { maxLength: 2 }) : single
}

function anySingleValue({ name, type, resolvedType }: Field, words: Vocabulary, depth: number): fc.Arbitrary<unknown> {
  if (resolvedType instanceof protobuf.Type) return anyRequest(resolvedType, words, depth + 1)
  if (resolvedType !== null) return fc.integer({ min: -1, max: 6 })
  if (type === 'bool') return fc.constant(true)
  if (type === 'string') return fc.constantFrom(...words.texts)
  if (type !== 'bytes') return fc.constantFrom(...(/id$|^lease$/i.test(name) ? [...words.ids, '-1'] : NUMBERS))
  const keys = [...words.ownKeys, ...words.otherKeys]
  const near = keys.flatMap((key) => [key, key, `${key}\0`, `${key}\xff`, key.slice(0, -1)])
  const anyKey = mostly(fc.constantFrom(...near), fc.constantFrom('', '\0', '/', '\xff'))
  const own = fc.constantFrom(...words.ownKeys)
  let text = fc.oneof(anyKey, fc.constantFrom('\0', ''))
  if (name === 'key') text = fc.oneof(own, own, anyKey)
  if (name === 'value') text = fc.constantFrom(...words.values)
  return text.map((chosen) => Buffer.from(chosen, 'latin1'))
}
