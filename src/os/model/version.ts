export { compareVersions } from '../../core/model/version.ts'
