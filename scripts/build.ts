// Builds dist/: the command with its parts, what starts it, the contract double for its labs, the kit for its
// images, the library with its types, and the licence notices and SBOM of all that.
import { spawnSync } from 'node:child_process'
import { copyFileSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { bundleDouble } from '../simulations/k3s-contract/bundle.ts'
import { bundleCommand } from './bundle-command.ts'
import { embedTexts } from './embed-texts.ts'
import { writeKit } from './image-kit.ts'
import { noticesFile, noticesOf, packagesOf, programSbom } from './package/notices.ts'
import { npmComponent } from '../src/os/image/sbom/components.ts'
import { sbomFile } from '../src/os/image/sbom/spdx.ts'

const top = fileURLToPath(new URL('..', import.meta.url)).replace(/\/$/, '')
const manifest = JSON.parse(readFileSync(`${top}/package.json`, 'utf8')) as {
  dependencies: Readonly<Record<string, string>>
}

/**
 * npm installs these, and programs that use the library share them. libp2p is bundled instead: its own dependencies
 * demand a newer Node than an installation needs, and npm would warn of each.
 */
const dependencies = Object.keys(manifest.dependencies).map((name) => new RegExp(`^${name}(/|$)`))

rmSync(`${top}/dist`, { recursive: true, force: true })
const bundled = [...(await bundleCommand(`${top}/dist/command.js`))]
logSize('dist/command.parts')
copyFileSync(`${top}/scripts/package/muster.sh`, `${top}/dist/muster`)
copyFileSync(`${top}/scripts/package/muster.js`, `${top}/dist/muster.js`)
bundled.push(...packagesOf(await bundleDouble(`${top}/dist/k3s-contract.js`)))
logSize('dist/k3s-contract.js')
const kit = await writeKit(`${top}/dist`)
if (!process.argv.includes('--without-library')) {
  bundled.push(...packagesOf(await buildLibrary('dist/index.js')))
  writeTypes()
}
bundled.push(`${top}/node_modules/koffi`)
writeFileSync(`${top}/dist/${noticesFile}`, noticesOf(bundled))
writeFileSync(`${top}/dist/${sbomFile}`, programSbom(bundled.map(npmComponent), kit.epochSeconds))

/** Returns the paths of its modules. */
async function buildLibrary(output: string): Promise<readonly string[]> {
  const built = await build({
    input: `${top}/src/index.ts`,
    platform: 'node',
    external: dependencies,
    plugins: [embedTexts()],
    output: { file: `${top}/${output}`, format: 'esm', codeSplitting: false, comments: { legal: true } },
  })
  logSize(output)
  return built.output[0].moduleIds
}

function logSize(output: string): void {
  console.error(`${output}: ${(statSync(`${top}/${output}`).size / 1_000).toFixed(0)} kB`)
}

function writeTypes(): void {
  const compiler = createRequire(import.meta.url)
    .resolve('typescript/package.json')
    .replace('package.json', 'bin/tsc')
  const { status } = spawnSync(process.execPath, [compiler, '-p', 'tsconfig.build.json'], {
    cwd: top,
    stdio: 'inherit',
  })
  if (status !== 0) throw new Error('the types could not be built')
}
