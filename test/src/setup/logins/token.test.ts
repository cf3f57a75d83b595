// The form of the token, and where it comes from.
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { inOneLine } from '../../../../src/base/errors.ts'
import { maskSecrets } from '../../../../src/base/secrets.ts'
import { formatToken, newPassword, parseToken, readToken, tokenLogin } from '../../../../src/setup/logins/token.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const PIN_AND_SEED = { pin: '12'.repeat(32), seed: 'ab'.repeat(16) }
const PARTS = { ...PIN_AND_SEED, expiresAtMs: Date.UTC(2027, 0, 2), signature: 'cd'.repeat(64) }
const TOKEN = formatToken(PARTS)

/** Returns a token with the right check digits. */
function tokenOf(version: string, ...rest: string[]): string {
  const body = [version, PARTS.pin, PARTS.seed, ...rest].join('_')
  return `${body}_${createHash('sha256').update(body).digest('hex').slice(0, 8)}`
}

const SECRET = 'ef'.repeat(16)
const inHex = (text: string) => Buffer.from(text).toString('hex')
const SHARED_TOKEN = tokenOf('FLT1', SECRET)
const SHARED_INVITATION = tokenOf('FLT2', SECRET, inHex('db_1.example@10.244.3.0-24'))
const ALL_FORMS = [TOKEN, SHARED_TOKEN, SHARED_INVITATION]

function refusal(call: () => unknown): string {
  try {
    return `accepted ${call()}`
  } catch (error) {
    return inOneLine(error)
  }
}

test('a token keeps its form', () => {
  expect(TOKEN).toBe(tokenOf('FLT3', (PARTS.expiresAtMs / 1000).toString(16), PARTS.signature))
  expect(parseToken(TOKEN)).toEqual(PARTS)
})

test.each([null, 1000, 2 ** 32 * 1000, Date.UTC(2200, 0)])('a token carries the expiry %s', (expiresAtMs) => {
  expect(parseToken(formatToken({ ...PARTS, expiresAtMs }))).toEqual({ ...PARTS, expiresAtMs })
})

test.each([SHARED_TOKEN, SHARED_INVITATION])('a token of 0.11.0 tells only its network: %#', (token) => {
  expect(parseToken(token)).toEqual({ pin: PARTS.pin })
})

test.each([
  [tokenOf('FLT3', SECRET), /^the token is incomplete/],
  [tokenOf('FLT3', 'f'.repeat(10), PARTS.signature), /^the token is incomplete/],
  [tokenOf('FLT4', '0', PARTS.signature), /^the token does not begin with FLT3_/],
])('right check digits do not excuse a wrong form: %#', (token, message) => {
  expect(refusal(() => parseToken(token))).toMatch(message)
})

test('a seed gives the same login in every release', () => {
  expect(tokenLogin(PARTS.seed)).toMatchInlineSnapshot(`
    {
      "id": "599ecc7b22309ab8",
      "password": "4f9a4c03eef8f5ec55a6f12b895853e8",
      "username": "token-599ecc7b22309ab8",
    }
  `)
  expect(tokenLogin(SECRET).password).not.toBe(tokenLogin(PARTS.seed).password)
})

test.each(ALL_FORMS)('each wrong or missing character is noticed, and not quoted: %#', (token) => {
  for (let at = 0; at < token.length; at++) {
    for (const put of ['', token[at] === '0' ? '1' : '0']) {
      const message = refusal(() => parseToken(token.slice(0, at) + put + token.slice(at + 1)))
      expect(message).toMatch(/^the token (is incomplete|does not begin)/)
      expect(message).not.toContain('abab')
    }
  }
})

test.each<[string, (token: string) => string]>([
  ['wrapped', (token) => token.replace(/.{60}/g, '$&\r\n  ')],
  ['wrapped inside its first word', (token) => token.replace('LT', 'L\nT')],
  ['quoted in a reply', (token) => `> Here it is:\n> ${token.replace(/.{70}/g, '$&\n> ')}\n> Cheers`],
  ['in quoted-printable', (token) => token.replace(/.{75}/g, '$&=\n')],
  ['between quotation marks', (token) => `“${token}”.`],
  ['as Markdown', (token) => `\`${token.replaceAll('_', '\\_')}\``],
  ['with invisible breaks', (token) => token.replace(/.{20}/g, '$&\u200b\u00ad')],
  ['in the whole command', (token) => `$ sudo flannelette join 192.0.2.10 \\\n  --token '${token}'\n`],
  ['twice', (token) => `${token}\n> ${token}`],
])('a token is found %s', (_, deliver) => {
  for (const token of ALL_FORMS) expect(readToken({ token: deliver(token) }, {})).toBe(token)
})

test('flag and file count before the variable, and a file may come from any editor', () => {
  const tokenFile = `${temporaryDirectory()}/token`
  writeFileSync(tokenFile, `\ufeff${TOKEN}\r\n`, 'utf16le')
  expect(readToken({ token: TOKEN }, { FLANNELETTE_TOKEN: 'other' })).toBe(TOKEN)
  expect(readToken({ tokenFile }, { FLANNELETTE_TOKEN: 'other' })).toBe(TOKEN)
  expect(readToken({}, { FLANNELETTE_TOKEN: TOKEN })).toBe(TOKEN)
})

test('the path of a token file may contain the start of a token', () => {
  const tokenFile = `${temporaryDirectory()}/FLT3_prod.txt`
  writeFileSync(tokenFile, TOKEN)
  expect(readToken({ tokenFile }, {})).toBe(TOKEN)
})

test.each([
  [{}, /^no token is given\. /],
  [{ token: TOKEN, tokenFile: '/t' }, /are both given/],
  [{ token: `${TOKEN} ${SHARED_TOKEN}` }, /^several different tokens are given\. /],
  [{ tokenFile: '/dev/null' }, /is empty/],
  [{ tokenFile: '/dev/zero' }, /more than 64 KiB/],
  [{ tokenFile: '/nonexistent' }, /cannot be read: no such file/],
  [{ tokenFile: TOKEN }, /^--token-file is given a token, not a path.* --token /],
])('a wrong source is refused: %#', (flags, message) => {
  expect(refusal(() => readToken(flags, {}))).toMatch(message)
})

test.each(ALL_FORMS)('a token is masked wherever it stands: %#', (token) => {
  expect(maskSecrets(`unknown command '${token}'`)).toBe("unknown command '‹masked›'")
})

test('each new password is another one, of 128 bits', () => {
  expect(newPassword()).toMatch(/^[\da-f]{32}$/)
  expect(newPassword()).not.toBe(newPassword())
})
