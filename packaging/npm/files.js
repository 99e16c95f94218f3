// The paths of the program and the extension in this package.
'use strict';
const path = require('path');

const native = path.join(__dirname, 'native', 'ringlet', 'native');

module.exports = {
    // Added to errors if the binaries cannot be loaded, as when the package was copied to another platform.
    madeFor: 'this package requires Linux on x86-64 with glibc 2.28 or newer',
    program: path.join(native, 'bin', 'ringlet'),
    extension: path.join(native, 'lib', 'ringlet', 'ringlet.so'),
};
