//! Tests policies from their text to the decision. All tests are in one program, because linking CEL takes long.

#[cfg(test)]
mod backups;
mod channel_file;
#[cfg(test)]
mod decision;
#[cfg(test)]
mod enrolment;
mod file;
#[cfg(test)]
mod given;
#[cfg(test)]
mod import;
#[cfg(test)]
mod pass;
#[cfg(test)]
mod passes;
