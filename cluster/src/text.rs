//! Formatting shared by messages and file names.

/// Lower-case hexadecimal digits, two for each byte.
pub fn hex(bytes: &impl AsRef<[u8]>) -> String {
    data_encoding::HEXLOWER.encode(bytes.as_ref())
}
