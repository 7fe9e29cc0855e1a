import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { provideUnpacked } from './tools.ts'

/** The answers of the real cloud-init's modules, one for each input. It starts slowly, so ask for many at once. */
export async function askCloudInit<Answer>(
  question: 'version1' | 'network_data' | 'cloud_config' | 'template',
  inputs: readonly unknown[],
): Promise<Answer[]> {
  const output = execFileSync('/usr/bin/python3', ['-B', join(import.meta.dirname, 'cloud-init.py')], {
    input: JSON.stringify(inputs.map((input) => [question, input])),
    env: { PYTHONPATH: join(await provideUnpacked('cloud-init'), 'usr/lib/python3/dist-packages') },
    encoding: 'utf8',
  })
  return JSON.parse(output)
}
