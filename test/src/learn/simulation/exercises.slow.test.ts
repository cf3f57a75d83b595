// Every exercise without a kernel shows its symptom, hides its fault, and can be solved.
import { expect, it } from 'vitest'
import { exerciseScenario, exerciseScript, SIMULATED_EXERCISES } from '../../../../src/learn/simulation/exercises.ts'
import { Simulation } from '../../../../src/learn/simulation/simulation.ts'
import { EXERCISE_NAMES, EXERCISES } from '../../../../src/tools/web/texts/exercise-catalog.ts'

it('has the exercises that need no kernel', () => {
  expect(SIMULATED_EXERCISES).toEqual(EXERCISE_NAMES.filter((name) => !EXERCISES[name].needsKernel))
})

it.each(SIMULATED_EXERCISES)('%s fails until it is solved, and differs by seed', (name) => {
  const solutions = [1, 2, 3, 4, 0xffff_ffff].map((seed) => {
    const simulation = new Simulation(exerciseScenario(name, seed))
    const failed = simulation.check().probes.filter(({ passed }) => !passed)
    expect(failed).toHaveLength(name === 'mtu' ? 8 : name === 'spoof' ? 6 : 12)
    expect(simulation.snapshot().faults).toEqual([])
    expect(simulation.journeys().journeys).toEqual([])
    for (const action of exerciseScript(simulation.scenario).solution) simulation.apply(action)
    expect(simulation.check().passed).toBe(true)
    return JSON.stringify(simulation.scenario.actions)
  })
  expect(new Set(solutions).size).toBeGreaterThan(1)
})

it('does not accept a disabled source check for a spoofed source', () => {
  const simulation = new Simulation(exerciseScenario('spoof', 1))
  for (const { name } of simulation.snapshot().hosts)
    simulation.apply({ kind: 'configure', host: name, sourceCheck: 'off' })
  expect(simulation.check().passed).toBe(false)
})

it('does not name the hidden VNI in a device', () => {
  const { hosts } = new Simulation(exerciseScenario('vni', 1)).network()
  expect(new Set(JSON.stringify(hosts).match(/flannel\.\w+/g))).toEqual(new Set(['flannel.N']))
})

it('does not list the hidden VNI when the learner changes another one', () => {
  const simulation = new Simulation(exerciseScenario('vni', 1))
  for (const host of ['host1', 'host2']) {
    simulation.apply({ kind: 'configure', host, vni: 9999 })
    expect(simulation.snapshot().faults).toEqual([])
    simulation.seek(0)
  }
})

it('does not accept a lower MTU on one host alone', () => {
  const scenario = exerciseScenario('mtu', 1)
  for (const repair of exerciseScript(scenario).solution) {
    expect(new Simulation({ ...scenario, actions: [repair] }).check().passed).toBe(false)
  }
})
