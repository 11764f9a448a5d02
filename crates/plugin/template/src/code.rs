//! Compiles a source to instructions that call this crate's operators, filters and tests instead of MiniJinja's.
//!
//! MiniJinja has no other way to change an operator, or to wrap a built-in filter.

use minijinja::Error;
use minijinja::machinery::{CodeGenerator, Instruction, Instructions, parse};
use minijinja::syntax::SyntaxConfig;

use crate::environment::{FILTER_WRAPPERS, TEST_WRAPPERS, find_wrapper};

pub(crate) const TEMPLATE_NAME: &str = "template";

/// Returns MiniJinja's own instructions.
pub(crate) fn generate(source: &str) -> Result<Instructions<'_>, Error> {
    let mut generator = CodeGenerator::new(TEMPLATE_NAME, source);
    generator.compile_stmt(&parse(source, TEMPLATE_NAME, SyntaxConfig::default())?);
    Ok(generator.finish().0)
}

pub(crate) fn compile(source: &str, keeps_digits: bool) -> Result<Instructions<'_>, Error> {
    let original = generate(source)?;
    let mut code = Instructions::new(TEMPLATE_NAME, source);
    // The new position of each original instruction, and of the end.
    let mut positions = vec![0];
    let mut length = 0;
    for (index, instruction) in (0..).map_while(|index| Some((index, original.get(index)?))) {
        let line = original
            .get_line(index)
            .and_then(|line| line.try_into().ok());
        for instruction in replace(instruction, keeps_digits) {
            length = code.add_with_line(instruction, line.unwrap_or(1)) + 1;
        }
        positions.push(length);
    }
    for index in 0..length {
        if let Some(
            Instruction::Jump(target)
            | Instruction::JumpIfFalse(target)
            | Instruction::JumpIfFalseOrPop(target)
            | Instruction::JumpIfTrueOrPop(target)
            | Instruction::Iterate(target)
            | Instruction::BuildMacro(_, target, _),
        ) = code.get_mut(index)
        {
            *target = positions.get(*target as usize).copied().unwrap_or(length);
        }
    }
    Ok(code)
}

fn replace<'a>(instruction: &Instruction<'a>, keeps_digits: bool) -> Vec<Instruction<'a>> {
    let call = |name, count| Instruction::CallFunction(name, Some(count));
    // The last field is a slot in a cache, and its maximum means none.
    let test = |name| Instruction::PerformTest(name, Some(2), u8::MAX);
    vec![match *instruction {
        Instruction::ApplyFilter(name, count, slot) => Instruction::ApplyFilter(
            find_wrapper(FILTER_WRAPPERS, name).unwrap_or(name),
            count,
            slot,
        ),
        Instruction::PerformTest(name, count, slot) => Instruction::PerformTest(
            find_wrapper(TEST_WRAPPERS, name).unwrap_or(name),
            count,
            slot,
        ),
        Instruction::CallMethod("cycle", count) => Instruction::CallFunction("#cycle", count),
        Instruction::CallMethod("changed", count) => Instruction::CallFunction("#changed", count),
        Instruction::Add => call("#+", 2),
        Instruction::Sub => call("#-", 2),
        Instruction::Mul => call("#*", 2),
        Instruction::Div => call("#/", 2),
        Instruction::IntDiv => call("#//", 2),
        Instruction::Rem => call("#%", 2),
        Instruction::Pow => call("#**", 2),
        Instruction::Neg => call("#negate", 1),
        Instruction::StringConcat => call("#~", 2),
        Instruction::Slice => call("#slice", 4),
        Instruction::In => call("#in", 2),
        Instruction::Eq => test("#eq"),
        Instruction::Ne => test("#ne"),
        Instruction::Lt => test("#lt"),
        Instruction::Lte => test("#le"),
        Instruction::Gt => test("#gt"),
        Instruction::Gte => test("#ge"),
        Instruction::GetItem if keeps_digits => {
            return vec![call("#number", 1), Instruction::GetItem];
        }
        Instruction::UnpackList(count) => {
            return vec![
                Instruction::LoadConst(count.into()),
                call("#unpack", 2),
                instruction.clone(),
            ];
        }
        Instruction::BuildMap(_) if keeps_digits => {
            return vec![instruction.clone(), call("#keys", 1)];
        }
        Instruction::MergeKwargs(count) => {
            return vec![
                Instruction::BuildList(Some(count)),
                call("#objects", 1),
                Instruction::UnpackList(count),
                instruction.clone(),
            ];
        }
        Instruction::CompareAndPreserve(operator) => {
            // MiniJinja does not export the operator's type. The table of results has a row for each of its variants.
            let name = ["eq", "ne", "lt", "le", "gt", "ge", "in", "not in"][operator as usize];
            let mut steps = vec![
                Instruction::LoadConst(name.trim_start_matches("not ").into()),
                call("#chain", 3),
                Instruction::UnpackList(2),
            ];
            steps.extend((name == "not in").then_some(Instruction::Not));
            return steps;
        }
        _ => instruction.clone(),
    }]
}
