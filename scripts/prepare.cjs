// npm runs this with any Node: after each installation in this folder, and when it makes a package of the repository
// because somebody installs that (`npm install git+…`). Only the package, and a link to this folder, need the build.
const { spawnSync } = require('child_process')
const fs = require('fs')
const { join, relative } = require('path')

/** For a package, npm was called in another folder than this one. */
const isPackage = relative(process.cwd(), process.env.INIT_CWD || process.cwd()).startsWith('..')
const isGlobal = process.env.npm_config_global === 'true'

if (isGlobal && '_PACOTE_NO_PREPARE_' in process.env) prepareClone()
else if (isPackage || isGlobal) {
  const node = 'node_modules/.bin/node'
  run(fs.existsSync(node) ? node : process.execPath, ['scripts/build.ts'])
}

/**
 * `npm install --global git+…` starts a second npm to install the clone's dependencies. That one inherits `--global`, and
 * instead replaces the unfinished installation with a link to the temporary clone (npm/cli#8440). This undoes that.
 */
function prepareClone() {
  const modules = join(
    process.env.npm_config_global_prefix,
    process.platform === 'win32' ? '' : 'lib',
    'node_modules',
  )
  const installation = join(modules, 'muster')
  const isLinked = fs.existsSync(installation) && fs.realpathSync(installation) === fs.realpathSync('.')
  if (isLinked) {
    const retired = fs.readdirSync(modules).find((name) => /^\.muster-\w{8}$/.test(name))
    fs.unlinkSync(installation)
    if (retired) fs.renameSync(join(modules, retired), installation)
  }
  const flags = ['--global=false', `--prefix=${process.cwd()}`, '--ignore-scripts', '--include=dev']
  run(process.execPath, [process.env.npm_execpath, 'ci', ...flags])
  if (!isLinked) return
  // What the first npm unpacked in the meantime is lost. The bundled command needs only these packages.
  for (const name of fs
    .readdirSync('node_modules')
    .filter((each) => /^(koffi|@koromix|node-linux-.*)$/.test(each)))
    fs.cpSync(join('node_modules', name), join(installation, 'node_modules', name), { recursive: true })
}

function run(program, args) {
  if (spawnSync(program, args, { stdio: 'inherit' }).status !== 0) process.exit(1)
}
