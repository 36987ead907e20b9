//! Turns the date fields that a pattern has read into a day, by the rules of Java's two parsers.

use super::calendar;
use super::pattern_read::Unreadable;

#[derive(Debug, Clone, Default)]
pub(super) struct DateFields {
    pub year: Option<i64>,
    pub quarter: Option<i64>,
    pub month: Option<i64>,
    pub day: Option<i64>,
    pub day_of_year: Option<i64>,
    /// `Y`: the year that the week belongs to. Weeks start on Sunday.
    pub week_year: Option<i64>,
    pub week: Option<i64>,
    pub week_of_month: Option<i64>,
    /// 0 is Sunday.
    pub weekday: Option<i64>,
}

impl DateFields {
    /// As `DateTimeFormatter` resolves them. If they do not make a date, Flink takes the year, month
    /// and day as they are, from 1970-01-01 where one is missing. That is why `YYYY-MM-dd` gives a
    /// day of 1970.
    pub fn exact(&self) -> Result<i64, Unreadable> {
        let Some(day) = self.resolved() else {
            let (year, day) = (self.year.unwrap_or(1970), self.day.unwrap_or(1));
            let found = clamped(year, self.month.unwrap_or(1), day);
            let exists = |found: &i64| i64::from(calendar::civil(*found).2) == day;
            return found.filter(exists).ok_or(Unreadable::NoSuchDay);
        };
        let day = day.filter(|day| self.agree_with(*day));
        day.ok_or(Unreadable::Mismatch)
    }

    /// `None` if too few fields are there, and `Some(None)` if one is out of range.
    fn resolved(&self) -> Option<Option<i64>> {
        if let (Some(year), Some(month), Some(day)) = (self.year, self.month, self.day) {
            return Some(clamped(year, month, day));
        }
        if let (Some(year), Some(day)) = (self.year, self.day_of_year) {
            return Some(Some(calendar::days(year, 1, 1) + day - 1));
        }
        let first = calendar::days(self.week_year?, 1, 1);
        Some(Some(in_week(first, self.week?, self.weekday?)))
    }

    fn agree_with(&self, day: i64) -> bool {
        let (year, month, _) = calendar::civil(day);
        let (week_year, week) = calendar::us_week(day);
        let fields = [
            (self.year, year),
            (self.quarter, i64::from((month - 1) / 3 + 1)),
            (self.month, month.into()),
            (self.day_of_year, calendar::day_of_year(day).into()),
            (self.week_year, week_year),
            (self.week, week.into()),
            (self.weekday, weekday(day)),
        ];
        let agrees = |(read, actual): (Option<i64>, i64)| read.is_none_or(|read| read == actual);
        fields.into_iter().all(agrees)
    }

    /// As `SimpleDateFormat` resolves them: a field that is too large carries over, and a week-based
    /// year overrides the month and the day.
    pub fn loose(&self) -> i64 {
        let weekday = self.weekday.unwrap_or(0);
        if let Some(year) = self.week_year {
            return in_week(calendar::days(year, 1, 1), self.week.unwrap_or(1), weekday);
        }
        let year = self.year.unwrap_or(1970);
        let months = year * 12 + self.month.unwrap_or(1) - 1;
        let month = calendar::days(months.div_euclid(12), months.rem_euclid(12) as u32 + 1, 1);
        match (self.day_of_year, self.day, self.week, self.week_of_month) {
            (Some(day), ..) => calendar::days(year, 1, 1) + day - 1,
            (_, Some(day), ..) => month + day - 1,
            (_, _, Some(week), _) => in_week(calendar::days(year, 1, 1), week, weekday),
            (.., Some(week)) => in_week(month, week, weekday),
            _ => month,
        }
    }
}

/// A day past the end of its month, up to 31, is the last one.
fn clamped(year: i64, month: i64, day: i64) -> Option<i64> {
    let (month, day) = (u32::try_from(month).ok()?, u32::try_from(day).ok()?);
    let in_range = (1..=12).contains(&month) && (1..=31).contains(&day);
    in_range.then(|| calendar::days(year, month, day.min(calendar::days_in_month(year, month))))
}

/// Week 1 contains the day `first`.
fn in_week(first: i64, week: i64, day_of_week: i64) -> i64 {
    first - weekday(first) + (week - 1) * 7 + day_of_week
}

/// 0 is Sunday.
pub(super) fn weekday(day: i64) -> i64 {
    i64::from(calendar::iso_weekday(day) % 7)
}
