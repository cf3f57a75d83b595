// Prints the Debian packages that `flannelette bench` lacks for these arguments. `npm run bench` installs them.
import { PROGRAMS } from '../../src/host/programs.ts'
import { hasBenchProgram } from '../../src/lab/bench/plan.ts'
import { programsOfBench } from './programs.ts'

const missing = programsOfBench(process.argv.slice(2)).filter((program) => !hasBenchProgram(program))
console.log([...new Set(missing.map((program) => PROGRAMS.get(program)!.debianPackage))].join(' '))
