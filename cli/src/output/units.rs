//! Short forms of durations, sizes and rates.

/// At most two units, such as `450ms`, `12s` or `2m 40s`.
pub fn duration(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0 => format!("{ms}ms"),
        1..10 => format!("{seconds}.{}s", ms % 1000 / 100),
        10..60 => format!("{seconds}s"),
        60..3600 => format!("{}m {}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h {}m", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{}d {}h", seconds / 86_400, seconds % 86_400 / 3600),
    }
}

/// Such as `512 B` or `1.5 MiB`.
pub fn bytes(bytes: u64) -> String {
    scaled(
        bytes as f64,
        1024.0,
        &[" B", " KiB", " MiB", " GiB", " TiB", " PiB"],
    )
}

/// Such as `0.3`, `950` or `1.2M`.
pub fn amount(amount: f64) -> String {
    match amount > 0.0 && amount < 1.0 {
        true => format!("{amount:.1}"),
        false => scaled(amount, 1000.0, &["", "k", "M", "G", "T"]),
    }
}

/// A fraction from 0 to 1 in percent.
pub fn percent(fraction: f64) -> String {
    format!("{:.0}%", fraction * 100.0)
}

fn scaled(mut value: f64, step: f64, units: &[&str]) -> String {
    let mut index = 0;
    while value >= step && index + 1 < units.len() {
        value /= step;
        index += 1;
    }
    let decimals = usize::from(index > 0 && value < 100.0);
    format!("{value:.decimals$}{}", units[index])
}
