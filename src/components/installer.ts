export { createInstaller } from '../os/wiring/installer.ts'
