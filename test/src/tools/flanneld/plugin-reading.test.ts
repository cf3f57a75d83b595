// Which forms of subnet.env flannel's CNI plugin refuses or misreads.
import { expect, test } from 'vitest'
import { pluginProblem } from '../../../../src/tools/flanneld/plugin-reading.ts'

const FILE = 'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\nFLANNEL_MTU=1450\nFLANNEL_IPMASQ=true\n'
const IPV6 = 'FLANNEL_IPV6_NETWORK=fd00::/56\nFLANNEL_IPV6_SUBNET=fd00:0:0:1::1/64\n'

test.each([
  ['the file of flanneld', FILE + IPV6],
  ['only IPv6', `${IPV6}FLANNEL_MTU=1430\nFLANNEL_IPMASQ=false`],
  ['the line ends of Windows', FILE.replaceAll('\n', '\r\n')],
  ['two networks', FILE.replace('/16', '/16,10.5.0.0/16')],
  ['other lines', `\ufeff# FLANNEL_MTU=x\n\n${FILE}DOCKER_OPTS="--mtu=1450"\n`],
])('the plugin accepts %s', (_, text) => {
  expect(pluginProblem(Buffer.from(text))).toBeNull()
})

test.each([
  ['indentation', ` ${FILE}`, 'exactly FLANNEL_NETWORK='],
  ['export', FILE.replace('FLANNEL_SUBNET', 'export $&'), 'exactly FLANNEL_SUBNET='],
  ['blanks around =', FILE.replace('MTU=', 'MTU = '), 'exactly FLANNEL_MTU='],
  ['quotes', FILE.replace('1450', '"1450"'), 'FLANNEL_MTU="1450"'],
  ['a comment after a value', FILE.replace('/24', '/24 # node1'), '/24 # node1'],
  ['a blank after a value', FILE.replace('/16', '/16 '), "/16 '"],
  ['an empty value', `${FILE}FLANNEL_IPV6_SUBNET=\n`, 'FLANNEL_IPV6_SUBNET='],
  ['a name without =', `FLANNEL_IPMASQ\n${FILE}`, "'FLANNEL_IPMASQ'"],
  ['a byte order mark', `\ufeff${FILE}`, 'byte order mark'],
  ['UTF-16', Buffer.from(FILE, 'utf16le').toString(), 'UTF-16 without a byte order mark'],
  ['a file without MTU', FILE.replace(/.*MTU.*\n/, ''), 'no FLANNEL_MTU'],
  ['a file without IPMASQ', FILE.replace(/.*IPMASQ.*\n/, ''), 'no FLANNEL_IPMASQ'],
])('the plugin refuses %s', (_, text, cause) => {
  expect(pluginProblem(Buffer.from(text))).toEqual({ isRefused: true, cause: expect.stringContaining(cause) })
})

test.each([
  ['a quoted true', FILE.replace('true', '"true"'), 'counts as false'],
  ['an indented line of one family', `${FILE} ${IPV6}`, 'FLANNEL_IPV6_NETWORK'],
])('the plugin misreads %s', (_, text, cause) => {
  expect(pluginProblem(Buffer.from(text))).toEqual({ isRefused: false, cause: expect.stringContaining(cause) })
})
