// Which words of a text the page underlines.
import { expect, it } from 'vitest'
import { findTerms } from '../../../../../../src/tools/web/page/glossary/find-terms.ts'
import { LANGUAGES, type Language } from '../../../../../../src/tools/web/texts/languages.ts'

it.each<[Language, string, string[]]>([
  ['en', 'TUN, MTU 1450', ['tun', 'mtu']],
  ['en', 'the MAC of the next hop is a MAC', ['mac', 'nextHop']],
  ['en', 'flannel.1', ['tunnel']],
  ['en', 'pod1.1 veth1.1 flannel.10 flannelx1 my-pod pod-a', []],
  ['zh', '用户态，VNI 1，端口 8472', ['userspace', 'vni']],
  ['zh', '转发引擎查找租约', ['engine', 'lease']],
])('finds in the %s text "%s" the terms %j, and keeps the text whole', (language, text, expected) => {
  const parts = findTerms(text, LANGUAGES[language].texts.glossary.terms)
  expect(parts.flatMap(({ term }) => term ?? [])).toEqual(expected)
  expect(parts.map((part) => part.text).join('')).toBe(text)
})
