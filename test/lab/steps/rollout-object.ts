import { expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { timeFactor } from '../../support/time-factor.ts'

/** A real API server takes the definition and the status, and kubectl understands both. gitops.lab.ts has the rollouts. */
export async function checkRolloutObject(lab: Lab): Promise<void> {
  const script = `until kubectl get osrollout os >/dev/null; do sleep 2; done
    kubectl wait osrollout/os --for=condition=Ready --timeout=${60 * timeFactor}s
    kubectl get rollouts --as system:node:worker --as-group system:nodes
    kubectl patch osrollout os --type merge --patch '{"spec": {"suspend": true}}'
    kubectl wait osrollout/os --for=condition=Stalled --timeout=${60 * timeFactor}s
    kubectl get osrollout
    kubectl explain osrollout.spec.suspend
    kubectl delete osrollout os`
  const { code, stdout, stderr } = await lab.exec('h1', ['sh', '-ec', script], '', {
    timeoutMs: 180_000 * timeFactor,
  })
  expect(code, stderr).toBe(0)
  expect(stdout).toMatch(
    /NAME +VERSION +NODES +UP-TO-DATE +READY +REASON +STATUS\nos +\d+ +3 +3 +True +Succeeded/,
  )
  expect(stdout).toMatch(/False +NotDelegated .*muster rollout delegate[^]*no new image is taken/)
}
