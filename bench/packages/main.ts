// Prints the Debian packages that `flannelette bench` lacks for these arguments. `npm run bench` installs them.
// Exits with code 1 if the arguments measure nothing.

import { hasBenchProgram } from '../../src/bench/plan.ts'
import { PROGRAMS } from '../../src/host/programs.ts'
import { programsOfBench } from './needs.ts'

const programs = programsOfBench(process.argv.slice(2))
if (programs === null) process.exit(1)
const missing = programs.filter((program) => !hasBenchProgram(program))
console.log([...new Set(missing.map((program) => PROGRAMS.get(program)!.debianPackage))].join(' '))
