/** Loads codec and checksum packages on first use. It is CommonJS so that bundlers can follow it. */

/* eslint-disable @typescript-eslint/no-require-imports */

function load(name: string): unknown {
  // Bundlers include the packages that are named literally. They cannot include native code or
  // WebAssembly, so those optional packages are looked up in node_modules at run time.
  if (name === 'snappyjs') return require('snappyjs');
  if (name === 'fzstd') return require('fzstd');
  return require(name);
}

export = load;
