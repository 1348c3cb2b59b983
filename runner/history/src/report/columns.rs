//! Aligned columns.

use crate::report::printable::visible;

/// Sizes each column to its widest cell. Lines never exceed the terminal width.
pub fn columns<const N: usize>(rows: &[[String; N]], width: Option<usize>) -> String {
    let flat = |cell: &String| visible(&cell.replace('\n', " "));
    let rows: Vec<[String; N]> = rows.iter().map(|row| row.each_ref().map(flat)).collect();
    let widths: [usize; N] = std::array::from_fn(|column| {
        rows.iter().map(|row| console::measure_text_width(&row[column])).max().unwrap_or(0)
    });
    let line = |row: &[String; N]| {
        let cells = row
            .iter()
            .zip(widths)
            .map(|(cell, width)| console::pad_str(cell, width, console::Alignment::Left, None));
        let line = cells.collect::<Vec<_>>().join("  ");
        console::truncate_str(line.trim_end(), width.unwrap_or(usize::MAX), "…").into_owned() + "\n"
    };
    rows.iter().map(line).collect()
}
