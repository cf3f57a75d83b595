// A board whose kernel has TUN, veth and bridges, and nothing else.
import { test } from 'vitest'
import { expectLifeOn } from '../support/boards/board-life.ts'
import { NO_NETFILTER } from '../support/boards/boards.ts'

test('a node lives without netfilter and IPv6', (context) => expectLifeOn(NO_NETFILTER, context))
