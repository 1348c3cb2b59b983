//! Formatting shared by messages and file names.

/// Lower-case hexadecimal digits, two for each byte.
pub fn hex(bytes: &impl AsRef<[u8]>) -> String {
    bytes.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}
