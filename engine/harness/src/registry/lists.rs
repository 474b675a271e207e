//! Lists that are joined at compile time, because released constants such as `Figure::ALL` have the items of all families.

/// Joins constant slices into one.
macro_rules! flattened {
    ($item:ty, $parts:expr) => {{
        const PARTS: &[&[$item]] = &$parts;
        &$crate::registry::lists::flatten::<$item, { $crate::registry::lists::total(PARTS) }>(PARTS)
    }};
}
pub(crate) use flattened;

/// Joins the slices that families have in one field.
macro_rules! gathered {
    ($item:ty, $families:ident.$field:ident) => {
        $crate::registry::flattened!($item, {
            let mut parts: [&[$item]; $families.len()] = [&[]; $families.len()];
            let mut index = 0;
            while index < parts.len() {
                parts[index] = $families[index].$field;
                index += 1;
            }
            parts
        })
    };
}
pub(super) use gathered;

/// Returns the number of items in all parts.
pub(crate) const fn total<T>(parts: &[&[T]]) -> usize {
    if let [first, later @ ..] = parts { first.len() + total(later) } else { 0 }
}

/// Returns the first `N` items of the parts, of which there must be one.
pub(crate) const fn flatten<T: Copy, const N: usize>(parts: &[&[T]]) -> [T; N] {
    let mut all = [nth(parts, 0); N];
    let mut index = 1;
    while index < N {
        all[index] = nth(parts, index);
        index += 1;
    }
    all
}

const fn nth<T: Copy>(parts: &[&[T]], index: usize) -> T {
    let [first, later @ ..] = parts else { panic!("the parts have too few items") };
    if index < first.len() { first[index] } else { nth(later, index - first.len()) }
}
